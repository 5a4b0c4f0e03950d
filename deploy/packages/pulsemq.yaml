# Every key with its value: pulsemq config print --config /etc/pulsemq/pulsemq.yaml
storage.data-dir: /var/lib/pulsemq

# Only this machine reaches the broker. Set up TLS before others do.
network.host: 127.0.0.1

# The first user: sudo pulsectl --brokers unix:/var/lib/pulsemq/admin.sock user create NAME --admin
# With none, whoever reaches the broker may do everything.
security.login: required
