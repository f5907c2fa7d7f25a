#!/bin/sh
# Runs Snakemake with this profile and the given arguments.
export HERO_PATIENCE="${HERO_PATIENCE:-10m}"
JOB_CONTEXT=snakemake-$(cat /proc/sys/kernel/random/uuid)
export JOB_CONTEXT
# Jobs run as another user, who shares the directory's group.
umask 002
trap : INT
snakemake --profile "$(dirname "$0")" "$@" && exit
status=$?
# cancel.sh is not enough: Snakemake gives it two seconds, and omits the jobs whose status it is checking.
hero-supervisor job stop --context "$JOB_CONTEXT" --all >&2
exit $status
