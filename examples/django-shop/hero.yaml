name: shop

runners:
  shop:
    # The nodes run commands, such as that of the schedule. The worker service runs Django's tasks.
    workers: both
    concurrency: 16
    code:
      from: .
      # Git ignores the wheel of the Python package, so it would be left out.
      include: ["*.whl"]
      # Outside a Git checkout, `apply` asks what to do with the other ignored files.
      exclude: [/.venv, __pycache__]
      # Each node runs this again only when one of these files changes.
      install:
        files: [requirements.txt, "*.whl"]
        command: python3 -m venv .venv && .venv/bin/pip install -r requirements.txt ./hero_supervisor-*.whl
      # One node runs this before any service gets the new version.
      before_update: .venv/bin/python manage.py migrate
    env: {PGDATABASE: shop}
    secret_env: {SECRET_KEY: shop-secret-key}

services:
  shop-workers:
    runner: shop
    nodes: all
    count: 2
    worker: true
    command: exec .venv/bin/python manage.py hero_worker --concurrency 2
    stop_grace: 70s
  shop-web:
    runner: shop
    nodes: all
    # The copies share port 8000, so one serves while the other is replaced. Each has a port of its own for its check.
    count: 2
    worker: true  # For the key with which it submits tasks.
    # With --preload, a version that cannot start never listens. The copies would clash over a control socket.
    command: >-
      exec .venv/bin/python -m gunicorn shop.wsgi --preload --reuse-port --no-control-socket
      --bind 127.0.0.1:8000 --bind 127.0.0.1:810$HERO_REPLICA
    check: curl -fsS 127.0.0.1:810$HERO_REPLICA/up
    stop_target: main
    stop_grace: 35s

schedules:
  shop-missed-invoices:
    runner: shop
    cron: "0 3 * * *"
    time_zone: Europe/Berlin
    command: .venv/bin/python manage.py invoice_missed_orders
