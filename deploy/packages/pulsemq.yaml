# To list all settings: pulsemq config print --config /etc/pulsemq/pulsemq.yaml
storage.data-dir: /var/lib/pulsemq

# Only this machine can connect. Set up TLS before you listen on another address.
network.host: 127.0.0.1

# To create the first user:
#   sudo pulsectl --brokers unix:/var/lib/pulsemq/admin.sock user create NAME --admin
# `none` disables authentication: anyone who can connect can then read, write and delete topics.
security.login: required
