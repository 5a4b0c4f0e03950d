# A broker for development, without authentication. Compose builds the image from this checkout.
# The service inherits the image's health check, so `up --wait` and `condition: service_healthy` work.
#
#                      SDKs             Kafka clients
#   other containers   pulsemq:9090     pulsemq:9092
#   this machine       127.0.0.1:9090   127.0.0.1:9092
services:
  pulsemq:
    image: pulsemq
    pull_policy: build
    build: {context: ../.., dockerfile: deploy/image/Dockerfile, args: [GO_IMAGE]}
    init: true
    environment:
      PULSEMQ_SECURITY_LOGIN: none
      PULSEMQ_ADMIN_ANONYMOUS: all
      PULSEMQ_ADMIN_ALLOWED_HOSTS: pulsemq
      PULSEMQ_STORAGE_DISK: posix
      PULSEMQ_NETWORK_ADVERTISED_HOST: pulsemq
      PULSEMQ_LISTENERS_LOCAL_PORT: 9190
      PULSEMQ_LISTENERS_LOCAL_ADVERTISED_HOST: 127.0.0.1
      PULSEMQ_LISTENERS_LOCAL_ADVERTISED_PORT: 9090
      PULSEMQ_LISTENERS_LOCALKAFKA_PROTOCOL: kafka
      PULSEMQ_LISTENERS_LOCALKAFKA_PORT: 9192
      PULSEMQ_LISTENERS_LOCALKAFKA_ADVERTISED_HOST: 127.0.0.1
      PULSEMQ_LISTENERS_LOCALKAFKA_ADVERTISED_PORT: 9092
    ports: ["127.0.0.1:9090:9190", "127.0.0.1:9092:9192", "127.0.0.1:9080:9080"]
    volumes: ["pulsemq:/var/lib/pulsemq"]
    stop_grace_period: 2m
volumes:
  pulsemq:
