mq:
  bootstrap-servers:
    - localhost:9090
