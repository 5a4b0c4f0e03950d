mq:
  bootstrap-servers: localhost:9090
  listener:
    concurrency: 4
    retry:
      max-attempts: 3
      delay: 200ms
      multiplier: 2
mail:
  spool: spool
