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
    # The directory to back up, on the machine that runs the job.
    args: [/etc/skel]
    secret_env:
      PASSPHRASE: backup-passphrase
    artifacts: [backup.tar.gz.enc]
    command: |
      tar -cz -C "$1" . | openssl enc -aes-256-cbc -pbkdf2 -pass env:PASSPHRASE -out backup.tar.gz.enc
      echo "backed up $1"
