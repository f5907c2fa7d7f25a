name: nightly-backup

runners:
  backups:
    queue: backups
    # The machine to back up. Without this, another node takes over and archives its own files.
    require: [node=n1]

schedules:
  nightly-backup:
    cron: "30 2 * * *"
    time_zone: Europe/Berlin
    runner: backups
    timeout: 1h
    # The directory to back up, on the machine that runs the job.
    args: [/etc/skel]
    secret_env:
      PASSPHRASE: backup-passphrase
    artifacts: [backup.tar.gz.enc]
    strict: true
    command: |
      tar -czf backup.tar.gz -C "$1" .
      openssl enc -aes-256-cbc -pbkdf2 -pass env:PASSPHRASE -in backup.tar.gz -out backup.tar.gz.enc
      echo "backed up $1"
