name: nightly-backup

runners:
  - name: backups
    queue: backups
    # The machine to back up. Without this, another node takes over and archives its own files.
    require: [node=n1]

schedules:
  - name: nightly-backup
    cron: "30 2 * * *"
    time_zone: Europe/Berlin
    job:
      runner: backups
      timeout: 3600
      # The directory to back up, on the machine that runs the job.
      args: [/etc/skel]
      secret_env:
        PASSPHRASE: backup-passphrase
      artifacts: [backup.tar.gz.enc]
      strict: true
      payload: |
        tar -czf backup.tar.gz -C "$1" .
        openssl enc -aes-256-cbc -pbkdf2 -pass env:PASSPHRASE -in backup.tar.gz -out backup.tar.gz.enc
        echo "backed up $1"
