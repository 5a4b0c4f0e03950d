# Three nodes for development, without authentication. Compose builds the image from this checkout.
# `up --wait` and `condition: service_healthy` wait until the nodes are ready.
#
#                      SDKs                         Kafka clients                Console and HTTP API
#   other containers   pulsemq-N:9090               pulsemq-N:9092               pulsemq-N:9080
#   this machine       127.0.0.1:9090, 9190, 9290   127.0.0.1:9092, 9192, 9292   127.0.0.1:9080, 9180, 9280
name: pulsemq-cluster

x-node: &node
  image: pulsemq
  pull_policy: never
  init: true
  stop_grace_period: 2m
  healthcheck:
    # Remove --ready on Swarm, where the nodes can't find each other until they are healthy.
    test: [CMD, pulsemq, healthcheck, --pid, "1", --ready]
    interval: 5s
    timeout: 15s
    start_period: 24h

x-settings: &settings
  PULSEMQ_CLUSTER_SEEDS: pulsemq-1:9091,pulsemq-2:9091,pulsemq-3:9091
  PULSEMQ_SECURITY_LOGIN: none
  PULSEMQ_ADMIN_ANONYMOUS: all
  PULSEMQ_ADMIN_ALLOWED_HOSTS: pulsemq-1,pulsemq-2,pulsemq-3
  PULSEMQ_STORAGE_DISK: posix
  PULSEMQ_LISTENERS_LOCAL_PORT: 9190
  PULSEMQ_LISTENERS_LOCAL_ADVERTISED_HOST: 127.0.0.1
  PULSEMQ_LISTENERS_LOCALKAFKA_PROTOCOL: kafka
  PULSEMQ_LISTENERS_LOCALKAFKA_PORT: 9192
  PULSEMQ_LISTENERS_LOCALKAFKA_ADVERTISED_HOST: 127.0.0.1
  # The nodes share one machine.
  PULSEMQ_MEMORY_LIMIT: 512MiB
  PULSEMQ_BROKER_PIN_THREADS: "false"
  PULSEMQ_STORAGE_JOURNAL_SIZE: 64MiB
  PULSEMQ_STORAGE_JOURNAL_FILE_SIZE: 16MiB

services:
  pulsemq-1:
    <<: *node
    # The other nodes use the same image.
    pull_policy: build
    build: {context: ../.., dockerfile: deploy/image/Dockerfile, args: [GO_IMAGE]}
    environment:
      <<: *settings
      PULSEMQ_BROKER_NODE_ID: 1
      PULSEMQ_CLUSTER_ADVERTISED: pulsemq-1:9091
      PULSEMQ_NETWORK_ADVERTISED_HOST: pulsemq-1
      PULSEMQ_LISTENERS_LOCAL_ADVERTISED_PORT: 9090
      PULSEMQ_LISTENERS_LOCALKAFKA_ADVERTISED_PORT: 9092
    ports: ["127.0.0.1:9090:9190", "127.0.0.1:9092:9192", "127.0.0.1:9080:9080"]
    volumes: ["pulsemq-1:/var/lib/pulsemq"]
  pulsemq-2:
    <<: *node
    environment:
      <<: *settings
      PULSEMQ_BROKER_NODE_ID: 2
      PULSEMQ_CLUSTER_ADVERTISED: pulsemq-2:9091
      PULSEMQ_NETWORK_ADVERTISED_HOST: pulsemq-2
      PULSEMQ_LISTENERS_LOCAL_ADVERTISED_PORT: 9190
      PULSEMQ_LISTENERS_LOCALKAFKA_ADVERTISED_PORT: 9192
    ports: ["127.0.0.1:9190:9190", "127.0.0.1:9192:9192", "127.0.0.1:9180:9080"]
    volumes: ["pulsemq-2:/var/lib/pulsemq"]
  pulsemq-3:
    <<: *node
    environment:
      <<: *settings
      PULSEMQ_BROKER_NODE_ID: 3
      PULSEMQ_CLUSTER_ADVERTISED: pulsemq-3:9091
      PULSEMQ_NETWORK_ADVERTISED_HOST: pulsemq-3
      PULSEMQ_LISTENERS_LOCAL_ADVERTISED_PORT: 9290
      PULSEMQ_LISTENERS_LOCALKAFKA_ADVERTISED_PORT: 9292
    ports: ["127.0.0.1:9290:9190", "127.0.0.1:9292:9192", "127.0.0.1:9280:9080"]
    volumes: ["pulsemq-3:/var/lib/pulsemq"]

volumes:
  pulsemq-1:
  pulsemq-2:
  pulsemq-3:
