# @APP@ stands for the application's directory, and @RECEIVER@ for the receiver's URL.
name: shop
runners:
  - {name: orders, workers: remote, concurrency: 8}
  - {name: mail, workers: remote, concurrency: 8}
  - {name: tools, concurrency: 3}
  - {name: reports, workers: cluster}
services:
  - name: workers
    runner: orders
    nodes: all
    worker: true
    directory: "@APP@"
    payload: exec python3 -m hero_supervisor worker shop:app --concurrency 2
  - name: clock
    runner: tools
    directory: "@APP@"
    failover: true
    payload: |
      exec 9>>clock.lock
      flock -n 9 || { echo "$HERO_NODE $(date +%T)" >>overlaps; flock 9; }
      while echo "$HERO_NODE" | tee -a ticks; do sleep 1; done
templates:
  - name: report
    runner: reports
    params:
      COUNT: {pattern: "[0-9]+"}
    strict: true
    sequential: false
    steps:
      fetch:
        payload: '@APP@/record start; seq "$COUNT" >rows; sleep 1; @APP@/record end'
        artifacts: [rows]
      count:
        input_from: [fetch]
        payload: "@APP@/record start; sleep 1; wc -l <fetch/artifacts/rows; @APP@/record end"
      last:
        input_from: [fetch]
        runner: tools
        executor: tool
        strict: false
        payload: "@APP@/record start && tail -1 fetch/artifacts/rows && @APP@/record end"
      merge:
        input_from: [count, last]
        payload: "@APP@/record start; grep -x 500 count/stdout; grep -x 500 last/stdout; @APP@/record end"
schedules:
  - {name: report, every_seconds: 10, catch_up: all, template: report, params: {COUNT: "500"}}
webhooks:
  - name: operator
    url: "@RECEIVER@"
    allow_private: true
    events: [problem.opened, problem.resolved, job.completed, job.failed, job.timeout]
