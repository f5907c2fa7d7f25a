#!/bin/sh
# Submits Snakemake's job script, and prints the job's id.
set -eu
# The job may run as another user. It reads this directory, which Snakemake makes private.
chmod g+rx "$(dirname "$1")"
threads=$(sed -n 's/^# properties = .*"threads": \([0-9]*\).*/\1/p' "$1")
# A job cannot write to its home directory, so Snakemake's cache goes into its workspace.
script="export XDG_CACHE_HOME=\$PWD; umask 002
$(cat "$1")"
# During an outage, the command repeats its call with the same id, which creates no second job.
# With one attempt, only Snakemake decides whether a rule runs again.
printf '%s\n' "$script" | hero-supervisor job submit --context "${JOB_CONTEXT:?start Snakemake with run.sh}" \
  --max-attempts 1 --timeout none --resource "cpus=${threads:-1}" -
