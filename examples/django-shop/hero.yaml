name: shop
runners:
  shop:
    workers: remote
    concurrency: 16
services:
  shop-workers:
    runner: shop
    nodes: all
    count: 2
    worker: true
    directory: /srv/shop
    env: {PGDATABASE: shop}
    command: exec .venv/bin/python manage.py hero_worker --concurrency 2
    stop_grace: 70s
  shop-web:
    runner: shop
    nodes: all
    worker: true  # For the key with which it submits tasks.
    directory: /srv/shop
    env: {PGDATABASE: shop}
    command: exec .venv/bin/python -m gunicorn --bind 127.0.0.1:8000 shop.wsgi
    check: curl -fsS 127.0.0.1:8000/up
    stop_target: main
