# Three nodes, PostgreSQL and HAProxy on one machine (docs/operations/containers.md).
#   ./make-secrets && docker compose up --detach --wait
name: hero-supervisor

x-hardened: &hardened
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-node: &node
  <<: *hardened
  image: ${HERO_IMAGE:-hero-supervisor}
  # No registry has this image. Build it from deploy/Dockerfile.
  pull_policy: never
  depends_on: [postgres]
  # Longer than jobs.drain_seconds (30) plus jobs.kill_grace_seconds (5).
  stop_grace_period: 60s
  tmpfs: [/tmp]
  volumes: ["./hero.json:/etc/hero-supervisor/hero.json:ro"]
  environment:
    HERO_CONFIG: /etc/hero-supervisor/hero.json
    HERO_SECRET: ${ADMIN_KEY:?run ./make-secrets}
    CLUSTER_KEY: ${CLUSTER_KEY:?run ./make-secrets}
    SECRETS_KEY: ${SECRETS_KEY:?run ./make-secrets}
    PGPASSWORD: ${POSTGRES_PASSWORD:?run ./make-secrets}

services:
  node1: {<<: *node, hostname: node1}
  node2: {<<: *node, hostname: node2}
  node3: {<<: *node, hostname: node3}

  postgres:
    image: ${POSTGRES_IMAGE:-docker.io/library/postgres:17}
    restart: unless-stopped
    volumes: ["postgres:/var/lib/postgresql/data"]
    environment:
      POSTGRES_USER: hero
      POSTGRES_DB: hero
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?run ./make-secrets}

  haproxy:
    <<: *hardened
    image: ${HAPROXY_IMAGE:-docker.io/library/haproxy:3.2}
    depends_on: [node1, node2, node3]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    # Plain HTTP, so only for this machine.
    ports: ["127.0.0.1:${API_PORT:-8082}:8082"]

volumes:
  postgres:
