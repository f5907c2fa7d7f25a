#!/bin/sh
# Prints a job's status in Snakemake's terms. If this script fails, Snakemake ends the workflow.
set -eu
job=$(hero-supervisor job status --json "$1")
case $(printf %s "$job" | python3 -c 'import json, sys; print(json.load(sys.stdin)["status"])') in
  created | queued | running) echo running ;;
  completed) echo success ;;
  *) echo failed ;;
esac
