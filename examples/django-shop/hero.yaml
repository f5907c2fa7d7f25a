name: shop
runners:
  - name: shop
    workers: remote
    concurrency: 16
