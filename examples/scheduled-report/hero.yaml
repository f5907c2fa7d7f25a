name: disk-report

runners:
  disk-report:
    concurrency: 3
    # The machine to examine.
    require: [node=n1]

templates:
  largest-files:
    description: Lists the largest installed programs.
    runner: disk-report
    params:
      COUNT: {default: 10, pattern: "[1-9][0-9]*", description: How many files to list.}
    steps:
      scan:
        array: [/usr/bin, /usr/sbin, /usr/local/bin]
        file: scan.sh
      merge:
        input_from: [scan]
        file: merge.sh
        artifacts: ["largest-*.tsv"]

schedules:
  weekly-disk-report:
    cron: "0 6 * * mon"
    template: largest-files
    params: {COUNT: 20}
