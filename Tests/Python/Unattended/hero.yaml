# @APP@ stands for the application's directory, and @RECEIVER@ for the receiver's URL.
name: shop
runners:
  - {name: orders, workers: remote, concurrency: 8, lease_seconds: 15, max_attempts: 10}
  - {name: mail, workers: remote, concurrency: 8, lease_seconds: 15, max_attempts: 10}
  - {name: tools, concurrency: 3, max_attempts: 10}
  - {name: reports, workers: cluster, lease_seconds: 15, max_attempts: 10}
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
    payload: |
      exec 9>>clock.lock
      flock -n 9 || { echo "$HERO_NODE $(date +%T)" >>overlaps; flock 9; }
      while echo "$HERO_NODE" | tee -a ticks; do sleep 1; done
templates:
  - name: report
    runner: reports
    params:
      COUNT: {pattern: "[0-9]+"}
    steps:
      # The disk may fill up after the step has started.
      fetch: {payload: seq "$COUNT" >rows && sleep 1, artifacts: [rows], retry_on: [failed]}
      count: {input_from: [fetch], payload: sleep 1; wc -l <fetch/artifacts/rows}
      last: {input_from: [fetch], runner: tools, executor: tool, payload: tail -1 fetch/artifacts/rows}
      merge: {input_from: [count, last], payload: grep -x 500 count/stdout && grep -x 500 last/stdout}
schedules:
  # With SQLite, a run waits for a node that is down if it has a step's output. Later runs must not.
  - {name: report, every_seconds: 10, catch_up: all, overlap: allow, template: report, params: {COUNT: "500"}}
webhooks:
  - name: operator
    url: "@RECEIVER@"
    allow_private: true
    events: [problem.opened, problem.resolved, job.completed, job.failed, job.timeout]
