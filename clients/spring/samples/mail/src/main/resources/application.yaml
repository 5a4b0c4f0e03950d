mq:
  bootstrap-servers: localhost:9090
  listener:
    concurrency: 4
mail:
  spool: spool
