# shellcheck shell=bash
# Prints "COUNT WORD" for each word of the step's input.
cat texts/*.txt | tr '[:upper:]' '[:lower:]' | tr -cs '[:alpha:]' '\n' | sort | uniq -c
