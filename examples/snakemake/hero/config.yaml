executor: cluster-generic
jobs: 100
# Seconds for which an output may take to appear on the shared file system.
latency-wait: 30
# All but source-cache, which is private to your user.
shared-fs-usage:
  [input-output, persistence, software-deployment, software-deployment-cache, sources, storage-local-copies]
# Snakemake finds these scripts beside this file.
cluster-generic-submit-cmd: submit.sh
cluster-generic-status-cmd: status.sh
cluster-generic-cancel-cmd: cancel.sh
