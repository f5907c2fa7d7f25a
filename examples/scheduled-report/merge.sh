#!/bin/sh
# Keeps the largest files of all scans.
sort -rn scan.*/stdout > sizes
head -n "$COUNT" sizes > "largest-$COUNT.tsv"
