#!/bin/sh
# Sends a welcome email for each job in the topic "emails".
set -eu
group=http://127.0.0.1:9080/api/v1/groups/senders

send_email() { (echo 'Welcome!' >"mailboxes/$1/welcome.txt") 2>/dev/null; }

# Prints one field of the job. Use a JSON parser such as jq for real payloads.
field() { echo "$job" | sed -nE 's/"headers":[^]]*]//; s/.*"'"$1"'":"?([^",}]*).*/\1/p'; }

settle() {
  curl -fsS "$group/settle" \
    --json '{"jobs": [{"receipt": "'"$receipt"'", "outcome": "'"$1"'", "reason": "'"$2"'"}]}'
}

while true; do
  job=$(curl -fsS "$group/lease" --json '{"topic": "emails", "lease_seconds": 30}')
  receipt=$(field receipt)
  [ -n "$receipt" ] || continue # No job arrived within 10 seconds.
  user=$(field value)
  attempt=$(field attempt)
  if send_email "$user"; then
    settle ack ''
    echo "attempt $attempt: sent to $user"
  else
    settle nack "no mailbox for $user"
    echo "attempt $attempt: no mailbox for $user"
  fi
done
