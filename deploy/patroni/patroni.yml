scope: hero
name: "@NAME@"

restapi:
  listen: "@ADDRESS@:8008"
  connect_address: "@ADDRESS@:8008"
  cafile: /etc/patroni/tls/ca.pem
  certfile: /etc/patroni/tls/host.pem
  keyfile: /etc/patroni/tls/host.key
  verify_client: required

ctl:
  cacert: /etc/patroni/tls/ca.pem
  certfile: /etc/patroni/tls/host.pem
  keyfile: /etc/patroni/tls/host.key

etcd3:
  hosts: "@ETCD_HOSTS@"
  protocol: https
  cacert: /etc/patroni/tls/ca.pem
  cert: /etc/patroni/tls/host.pem
  key: /etc/patroni/tls/host.key

bootstrap:
  # Read once. Change these later with `patronictl edit-config`.
  dcs:
    # A dead primary is replaced after ttl seconds. The nodes' lease_seconds must outlast that.
    ttl: 20
    loop_wait: 2
    retry_timeout: 8
    # If only PostgreSQL crashes, fail over instead of waiting for its recovery.
    primary_start_timeout: 0
    # Promote only a standby that has every commit, and accept no commit without such a standby.
    synchronous_mode: true
    synchronous_mode_strict: true
    # Keep the primary during an etcd outage, if it reaches all members.
    failsafe_mode: true
    postgresql:
      use_pg_rewind: true
      parameters:
        synchronous_commit: "on"
        max_connections: 200
        # Commits wait this long for a silent standby before another takes its place.
        wal_sender_timeout: 10s
        # Patroni drops an absent host's replication slot after ttl seconds, so the host catches up from this WAL.
        # Unlike a permanent slot, it is bounded, and a newly promoted primary has it too.
        wal_keep_size: 8GB
  initdb:
    - encoding: UTF8
    - locale: C.UTF-8
    - data-checksums
  post_bootstrap: /etc/patroni/create-database

postgresql:
  listen: "@ADDRESS@:5432"
  connect_address: "@ADDRESS@:5432"
  bin_dir: /usr/lib/postgresql/@VERSION@/bin
  data_dir: /var/lib/postgresql/@VERSION@/hero
  pgpass: /var/lib/postgresql/hero.pgpass
  use_unix_socket: true
  # Otherwise a new standby waits minutes for a checkpoint.
  basebackup:
    checkpoint: fast
  authentication:
    superuser:
      username: postgres
      password: "@SUPERUSER_PASSWORD@"
      sslmode: verify-ca
      sslrootcert: /etc/patroni/tls/ca.pem
    replication:
      username: replicator
      password: "@REPLICATION_PASSWORD@"
      sslmode: verify-ca
      sslrootcert: /etc/patroni/tls/ca.pem
  parameters:
    unix_socket_directories: /var/run/postgresql
    ssl: "on"
    ssl_cert_file: /etc/patroni/tls/host.pem
    ssl_key_file: /etc/patroni/tls/host.key
  pg_hba:
    - local all postgres peer
    - hostssl replication replicator all scram-sha-256
    - hostssl postgres postgres all scram-sha-256
    - hostssl hero hero all scram-sha-256
