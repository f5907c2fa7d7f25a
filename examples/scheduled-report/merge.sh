#!/bin/sh
# Keeps the largest files of all scans.
set -eu
sort -rn scan.*/stdout > sizes
head -n "$COUNT" sizes > "largest-$COUNT.tsv"
