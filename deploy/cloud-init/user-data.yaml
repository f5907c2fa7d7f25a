#cloud-config
# Makes a new Debian or Ubuntu machine a node of an existing cluster on PostgreSQL (docs/operations/autoscaling.md).
# Edit the first four files. Never paste a token or another secret here: user data is not private.
write_files:
  - path: /etc/hero-supervisor/machine
    content: |
      PACKAGE_URL=https://packages.example/hero-supervisor_0.7.0_amd64.deb
      PACKAGE_SHA256=copy-it-from-SHA256SUMS
      # A load balancer that passes TCP through to the nodes' API.
      JOIN_ENDPOINT=hero.internal:8082
      # How long a shutdown waits for running jobs. At most 25m: systemd forces a shutdown after 30 minutes.
      DRAIN_TIMEOUT=10m

  # The node's settings. `cluster join` copies only the node lease from the cluster.
  - path: /etc/hero-supervisor/environment
    permissions: "0600"
    content: |
      #HERO_JOBS_SLOTS=8

  # Prints a join token, for example from a secret manager. It runs as root.
  # The token gives full control of the cluster, so jobs must not be able to reach its source.
  - path: /etc/hero-supervisor/print-token
    permissions: "0700"
    content: |
      #!/bin/sh
      exec your-secret-manager read hero-join-token

  - path: /etc/systemd/system/hero-supervisor.service.d/cloud-init.conf
    content: |
      [Unit]
      # Add the units that your jobs use, such as docker.service. A shutdown then stops them only after the drain.
      After=remote-fs.target
      # Without the file that `join` writes last, the node would start alone, on SQLite.
      AssertPathExists=/var/lib/hero-supervisor/node.json
      [Service]
      # Keeps jobs from the metadata service, whose credentials could read the token.
      IPAddressDeny=169.254.169.254 fd00:ec2::254

  - path: /usr/local/sbin/hero-join
    permissions: "0755"
    content: |
      #!/bin/sh
      set -eu
      data=/var/lib/hero-supervisor package=/var/cache/hero-supervisor.deb

      if [ "$(dpkg-query -W -f '${db:Status-Status}' hero-supervisor 2>/dev/null)" != installed ]; then
        curl --fail --silent --show-error --location --max-time 600 --output "$package" "$PACKAGE_URL"
        echo "$PACKAGE_SHA256  $package" | sha256sum --check
        export DEBIAN_FRONTEND=noninteractive
        # Continues an installation that a reboot has interrupted.
        dpkg --configure --pending || true
        apt-get update -qq
        apt-get install -qq "$package"
        rm "$package"
      fi

      if [ ! -e "$data/node.json" ]; then
        # Removes the files of an interrupted join, but never those of a SQLite node.
        [ -e "$data/jobs.db" ] || find "$data" -maxdepth 1 -type f -delete
        # The token stays in the pipe. The command's error output is dropped, since it might quote the token.
        { timeout 60 /etc/hero-supervisor/print-token 2>/dev/null || echo "print-token failed with status $?" >&2; } |
          timeout 120 hero-supervisor cluster join --endpoint "$JOIN_ENDPOINT" -
      fi

      # After a reboot, the node returns to the cluster that it has left.
      rm -f "$data/decommissioned"
      # The node is not enabled, because the boot would then wait for it, and thus for the database.
      systemctl start --no-block hero-leave.service

  - path: /usr/local/sbin/hero-leave
    permissions: "0755"
    content: |
      #!/bin/sh
      set -eu
      name=$(sed -n 's/.*"node_name": *"\([^"]*\)".*/\1/p' /var/lib/hero-supervisor/node.json)
      until hero-supervisor cluster drain "$name" --wait --no-wait-services --timeout 5s; do
        # The last node cannot be drained, and just stops.
        [ $? = 124 ] || exit 0
        # If all machines shut down together, a drained node must take over to store its jobs' results.
        if ! hero-supervisor cluster members -o jsonl | grep '"state":"alive"' | grep -qv '"draining":true'; then
          hero-supervisor cluster drain "$name" --undo
          sleep 5
        fi
      done
      # A load balancer needs one health check to notice the drain.
      sleep 3
      # Removes the node from the member list, and deletes nothing.
      hero-supervisor cluster decommission "$name"

  - path: /etc/systemd/system/hero-join.service
    content: |
      [Unit]
      Description=Join the Hero Supervisor cluster, and start the node
      Wants=network-online.target
      After=network-online.target
      StartLimitIntervalSec=0
      [Service]
      # The boot does not wait for this type, and a shutdown ends it immediately.
      Type=exec
      EnvironmentFile=/etc/hero-supervisor/machine
      EnvironmentFile=/etc/hero-supervisor/environment
      ExecStart=/usr/local/sbin/hero-join
      Restart=on-failure
      RestartSec=5
      [Install]
      WantedBy=multi-user.target

  - path: /etc/systemd/system/hero-leave.service
    content: |
      [Unit]
      Description=Leave the Hero Supervisor cluster at shutdown
      Wants=hero-supervisor.service
      # Units stop in reverse order, so the node and the network are still up during the drain.
      After=hero-supervisor.service
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      EnvironmentFile=/etc/hero-supervisor/machine
      ExecStop=/usr/bin/timeout ${DRAIN_TIMEOUT} /usr/local/sbin/hero-leave
      # DRAIN_TIMEOUT is the limit.
      TimeoutStopSec=infinity

runcmd:
  - systemctl daemon-reload
  - systemctl enable --now --no-block hero-join.service
