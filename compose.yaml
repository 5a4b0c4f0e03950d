# `docker compose up` starts a broker for development, without authentication.
# deploy/compose/cluster.yaml has three nodes.
services:
  pulsemq:
    extends: {file: deploy/compose/compose.yaml, service: pulsemq}
volumes:
  pulsemq:
