# shellcheck shell=bash
# Keeps the largest files of all scans.
sort -rn scan.*/stdout | head -n "$COUNT" > "largest-$COUNT.tsv"
