# shellcheck shell=bash
# Prints the size and path of the largest files in one directory.
find "$HERO_ITEM" -type f -printf '%s\t%p\n' | sort -rn | head -n "$COUNT"
