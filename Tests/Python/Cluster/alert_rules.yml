# Run with `promtool test rules`. Each rule is silent at 10 minutes and fires at 30.
rule_files: [../../../deploy/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: up{job="hero-supervisor",instance="n1"}
        values: 1x10 0x30
    alert_rule_test:
      - {alertname: HeroNodeDown, eval_time: 10m, exp_alerts: []}
      - alertname: HeroNodeDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, severity: critical}
            exp_annotations:
              summary: Prometheus cannot scrape the node
              runbook: docs/operations/troubleshooting.md#a-node-is-down
  - interval: 1m
    input_series:
      - series: hero_cluster_members{job="hero-supervisor",instance="n1",state="failed"}
        values: 0x10 1x30
      - series: hero_cluster_members{job="hero-supervisor",instance="n2",state="failed"}
        values: 0x10 1x30
      - series: hero_cluster_replaced_members{job="hero-supervisor",instance="n1"}
        values: 0x32 1x8
      - series: hero_cluster_replaced_members{job="hero-supervisor",instance="n2"}
        values: 0x32 1x8
    alert_rule_test:
      - {alertname: HeroMemberFailed, eval_time: 10m, exp_alerts: []}
      - {alertname: HeroMemberFailed, eval_time: 38m, exp_alerts: []}
      - alertname: HeroMemberFailed
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, severity: critical}
            exp_annotations:
              summary: A member of the cluster has failed
              runbook: docs/operations/troubleshooting.md#a-node-is-down
  - interval: 1m
    input_series:
      - series: hero_cluster_alone{job="hero-supervisor",instance="n1"}
        values: 0x10 1x30
    alert_rule_test:
      - {alertname: HeroNodeAlone, eval_time: 10m, exp_alerts: []}
      - alertname: HeroNodeAlone
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, severity: critical}
            exp_annotations:
              summary: The node finds no peers
              runbook: docs/operations/troubleshooting.md#a-node-is-down
  - interval: 1m
    input_series:
      - series: hero_store_writable{job="hero-supervisor",instance="n1"}
        values: 1x10 0x30
    alert_rule_test:
      - {alertname: HeroStoreUnwritable, eval_time: 10m, exp_alerts: []}
      - alertname: HeroStoreUnwritable
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, severity: critical}
            exp_annotations:
              summary: The node rejects new jobs
              runbook: docs/operations/troubleshooting.md#the-disk-is-full
  - interval: 1m
    input_series:
      - series: hero_jobs_oldest_queued_seconds{job="hero-supervisor",instance="n1"}
        values: 600x10 660+60x30
    alert_rule_test:
      - {alertname: HeroQueueBehind, eval_time: 10m, exp_alerts: []}
      - alertname: HeroQueueBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, severity: warning}
            exp_annotations:
              summary: A job has waited for over ten minutes
              runbook: docs/operations/troubleshooting.md#a-job-does-not-start
  - interval: 1m
    input_series:
      - series: hero_queues_on_hold{job="hero-supervisor",instance="n1",reason="EMFILE"}
        values: 0x10 1x30
    alert_rule_test:
      - {alertname: HeroQueueOnHold, eval_time: 10m, exp_alerts: []}
      - alertname: HeroQueueOnHold
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, reason: EMFILE, severity: warning}
            exp_annotations:
              summary: The machine lacks resources to start jobs
              runbook: docs/operations/troubleshooting.md#a-job-does-not-start
  - interval: 1m
    input_series:
      - series: hero_jobs_exhausted_total{job="hero-supervisor",instance="n1"}
        values: 3x10 4x30
    alert_rule_test:
      - {alertname: HeroRetriesExhausted, eval_time: 10m, exp_alerts: []}
      - alertname: HeroRetriesExhausted
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, severity: warning}
            exp_annotations:
              summary: Jobs failed despite retries
              runbook: docs/operations/troubleshooting.md#a-job-fails-or-does-not-end
  - interval: 1m
    input_series:
      - series: hero_schedule_failing{job="hero-supervisor",instance="n1",schedule="nightly"}
        values: 0x10 1x30
      - series: hero_schedule_failing{job="hero-supervisor",instance="n2",schedule="nightly"}
        values: 0x10 1x30
    alert_rule_test:
      - {alertname: HeroScheduleFailing, eval_time: 10m, exp_alerts: []}
      - alertname: HeroScheduleFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, schedule: nightly, severity: critical}
            exp_annotations:
              summary: A schedule cannot create or start jobs
              runbook: docs/operations/troubleshooting.md#a-schedule-does-not-run
  - interval: 1m
    input_series:
      - series: hero_schedule_firings_total{job="hero-supervisor",instance="n1",outcome="missed"}
        values: 0x10 1x30
    alert_rule_test:
      - {alertname: HeroScheduleMissed, eval_time: 10m, exp_alerts: []}
      - alertname: HeroScheduleMissed
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, outcome: missed, severity: warning}
            exp_annotations:
              summary: A scheduled run did not happen
              runbook: docs/operations/troubleshooting.md#a-schedule-does-not-run
  - interval: 1m
    input_series:
      - series: hero_schedule_firings_total{job="hero-supervisor",instance="n1",outcome="missed"}
        values: _x20 1x20
      - series: process_start_time_seconds{job="hero-supervisor",instance="n1"}
        values: _x20 1190x20
    alert_rule_test:
      - {alertname: HeroScheduleMissed, eval_time: 10m, exp_alerts: []}
      - alertname: HeroScheduleMissed
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, outcome: missed, severity: warning}
            exp_annotations:
              summary: A scheduled run did not happen
              runbook: docs/operations/troubleshooting.md#a-schedule-does-not-run
  - interval: 1m
    input_series:
      - series: hero_webhook_waiting{job="hero-supervisor",instance="n1",webhook="chat"}
        values: 0x10 2x30
      - series: hero_webhook_waiting{job="hero-supervisor",instance="n1",webhook="busy"}
        values: 5x40
      - series: hero_webhook_messages_total{job="hero-supervisor",instance="n1",webhook="busy",outcome="delivered"}
        values: 0+9x40
    alert_rule_test:
      - {alertname: HeroWebhookFailing, eval_time: 10m, exp_alerts: []}
      - alertname: HeroWebhookFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, webhook: chat, severity: warning}
            exp_annotations:
              summary: A webhook delivers nothing
              runbook: docs/operations/troubleshooting.md#a-webhook-is-not-delivered
  - interval: 1m
    input_series:
      - series: hero_tls_certificate_expiry_timestamp_seconds{job="hero-supervisor",instance="n1"}
        values: 1210500x40
    alert_rule_test:
      - {alertname: HeroAPICertificateExpiring, eval_time: 10m, exp_alerts: []}
      - alertname: HeroAPICertificateExpiring
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, severity: warning}
            exp_annotations:
              summary: The API certificate expires within 14 days
              runbook: docs/operations/troubleshooting.md#a-certificate-expires
  - interval: 1m
    input_series:
      - series: hero_cluster_certificate_expiry_timestamp_seconds{job="hero-supervisor",instance="n1"}
        values: 1210500x40
    alert_rule_test:
      - {alertname: HeroPeerCertificateExpiring, eval_time: 10m, exp_alerts: []}
      - alertname: HeroPeerCertificateExpiring
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, instance: n1, severity: warning}
            exp_annotations:
              summary: The peer certificate expires within 14 days
              runbook: docs/operations/troubleshooting.md#a-certificate-expires
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="node_unhealthy",subject="n1"}
        values: _x10 1x30
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="node_down",subject="n2"}
        values: 1x40
    alert_rule_test:
      - {alertname: HeroNodeUnhealthy, eval_time: 10m, exp_alerts: []}
      - alertname: HeroNodeUnhealthy
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: node_unhealthy, subject: n1, severity: warning}
            exp_annotations:
              summary: A node or worker cannot run jobs reliably
              runbook: docs/operations/troubleshooting.md#a-node-is-unhealthy
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="disk_low",subject="n1"}
        values: _x10 1x30
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="node_down",subject="n2"}
        values: 1x40
    alert_rule_test:
      - {alertname: HeroDiskLow, eval_time: 10m, exp_alerts: []}
      - alertname: HeroDiskLow
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: disk_low, subject: n1, severity: warning}
            exp_annotations:
              summary: A node is running out of disk space
              runbook: docs/operations/troubleshooting.md#the-disk-is-full
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="queue_unserved",subject="train"}
        values: _x10 1x30
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="node_down",subject="n2"}
        values: 1x40
    alert_rule_test:
      - {alertname: HeroQueueUnserved, eval_time: 10m, exp_alerts: []}
      - alertname: HeroQueueUnserved
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: queue_unserved, subject: train, severity: warning}
            exp_annotations:
              summary: No node or worker can run a runner's jobs
              runbook: docs/operations/troubleshooting.md#a-job-does-not-start
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="schedule_slow",subject="nightly"}
        values: _x10 1x30
    alert_rule_test:
      - {alertname: HeroScheduledRunsInTrouble, eval_time: 10m, exp_alerts: []}
      - alertname: HeroScheduledRunsInTrouble
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: schedule_slow, subject: nightly, severity: warning}
            exp_annotations:
              summary: A schedule's runs take too long, hold up later ones or keep failing
              runbook: docs/operations/troubleshooting.md#a-schedule-does-not-run
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="job_starving",subject="q"}
        values: _x10 1x30
    alert_rule_test:
      - {alertname: HeroJobStarving, eval_time: 10m, exp_alerts: []}
      - alertname: HeroJobStarving
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: job_starving, subject: q, severity: warning}
            exp_annotations:
              summary: A large job has held back smaller ones for an hour without getting its resources
              runbook: docs/operations/troubleshooting.md#a-job-does-not-start
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="job_stuck",subject="j"}
        values: _x10 1x30
    alert_rule_test:
      - {alertname: HeroJobsStuck, eval_time: 10m, exp_alerts: []}
      - alertname: HeroJobsStuck
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: job_stuck, subject: j, severity: warning}
            exp_annotations:
              summary: A job is still running long after its timeout, or its result waits for a node that is down
              runbook: docs/operations/troubleshooting.md#a-job-fails-or-does-not-end
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="dependency_missing",subject="default"}
        values: _x10 1x30
    alert_rule_test:
      - {alertname: HeroWorkNeedsAttention, eval_time: 10m, exp_alerts: []}
      - alertname: HeroWorkNeedsAttention
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: dependency_missing, subject: default, severity: warning}
            exp_annotations:
              summary: A scheduled run is lost or out of order, or a job waits for one that does not exist
              runbook: docs/operations/troubleshooting.md#a-schedule-does-not-run
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="service_failing",subject="web"}
        values: _x10 1x30
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="node_down",subject="n2"}
        values: 1x40
    alert_rule_test:
      - {alertname: HeroServiceFailing, eval_time: 10m, exp_alerts: []}
      - alertname: HeroServiceFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: service_failing, subject: web, severity: critical}
            exp_annotations:
              summary: A service is not healthy
              runbook: docs/operations/troubleshooting.md#a-service-is-not-healthy
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="lease_too_short",subject="database"}
        values: _x10 1x4 stale
    alert_rule_test:
      - {alertname: HeroLeaseTooShort, eval_time: 5m, exp_alerts: []}
      - alertname: HeroLeaseTooShort
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: lease_too_short, subject: database, severity: warning}
            exp_annotations:
              summary: Running work was killed during a database outage
              runbook: docs/operations/troubleshooting.md#a-database-outage-killed-jobs
      - {alertname: HeroLeaseTooShort, eval_time: 90m, exp_alerts: []}
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="connections_low",subject="database"}
        values: _x10 1x30
    alert_rule_test:
      - {alertname: HeroConnectionsLow, eval_time: 12m, exp_alerts: []}
      - alertname: HeroConnectionsLow
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: connections_low, subject: database, severity: warning}
            exp_annotations:
              summary: PostgreSQL is running out of connections
              runbook: docs/operations/troubleshooting.md#the-database-has-too-many-clients
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="jobs_failing",subject="x"}
        values: _x11 1x30
    alert_rule_test:
      - {alertname: HeroJobsFailing, eval_time: 10m, exp_alerts: []}
      - alertname: HeroJobsFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: jobs_failing, subject: x, severity: warning}
            exp_annotations:
              summary: The jobs of a runner or task keep failing
              runbook: docs/operations/troubleshooting.md#a-job-fails-or-does-not-end
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="state_unreadable",subject="x"}
        values: _x11 1x30
    alert_rule_test:
      - {alertname: HeroCriticalProblem, eval_time: 10m, exp_alerts: []}
      - alertname: HeroCriticalProblem
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: state_unreadable, subject: x, severity: critical}
            exp_annotations:
              summary: A runner is unavailable or its jobs cannot move, a node has no majority, stored state is lost or unreadable, or two nodes share an address
              runbook: docs/operations/troubleshooting.md#other-problems
  - interval: 1m
    input_series:
      - series: hero_problem{job="hero-supervisor",instance="n1",kind="records_set_aside",subject="x"}
        values: _x11 1x30
    alert_rule_test:
      - {alertname: HeroOtherProblem, eval_time: 10m, exp_alerts: []}
      - alertname: HeroOtherProblem
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: hero-supervisor, kind: records_set_aside, subject: x, severity: warning}
            exp_annotations:
              summary: The cluster needs attention
              runbook: docs/operations/troubleshooting.md#other-problems
