"""A Kombu transport, which lets Celery use PulseMQ as its broker. It needs the extra `celery`.

    broker_transport = "pulsemq.kombu:Transport"
    broker_url = "mq://localhost:9090"

Importing this module also registers the URL schemes mq:// and mqs:// with Kombu. Without an
application, use `celery --config pulsemq.kombu -b mq://HOST inspect ping`. The manual's Celery page
has the setup and the options.

Connections:

- Percent-encode special characters in a URL's password.
- `broker_use_ssl` accepts `ca_certs`, `certfile`, `keyfile` and `cert_reqs`.

Tasks and queues:

- An `eta` without a time zone is UTC. A task whose `expires` has passed is still delivered, and the
  worker marks it as revoked.
- `x-message-ttl` and `x-delivery-limit` apply when a queue is created. An expired task is
  dead-lettered, but an existing queue needs `queue.expired=dead-letter` for that.
- Queue arguments for length limits and dead-letter exchanges are ignored with a warning, and so is
  `x-expires` on a durable queue.
- A queue's `queue.backoff.ms` is the time that a disconnected worker has to reclaim its tasks.
  A worker that shuts down returns its prefetched tasks, and no attempt is counted.
- After `celery purge`, a running task isn't redelivered if its worker crashes.
- Several processes can't share an auto-delete queue, but `Broadcast` queues work.
- A publish to several queues isn't atomic.
- The transport also creates topics whose names start with `kombu.`. `rpc://` results are kept for a
  day, or up to 64 MiB in each of 16 partitions.

Outages:

- With `retry=False`, or a `max_retries` below 3, each attempt to publish fails at once if no broker
  is reachable. A publish that times out may still be stored.
- During an outage, or while a worker lacks access, events and remote control replies are dropped
  with a warning. So are your own transient messages for a named exchange. A task or a `mandatory`
  message is never dropped.
"""

from kombu.transport import TRANSPORT_ALIASES

from pulsemq.kombu._transport import TLSTransport, Transport

__all__ = ["TLSTransport", "Transport"]

TRANSPORT_ALIASES.update(mq="pulsemq.kombu:Transport", mqs="pulsemq.kombu:TLSTransport")
