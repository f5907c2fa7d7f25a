#!/bin/sh
# Prints the size and path of the largest files in one directory.
set -eu
find "$HERO_ITEM" -type f -printf '%s\t%p\n' > sizes
sort -rn sizes | head -n "$COUNT"
