# Prometheus alerting rules; see docs/operations/alerts.md. HeroNodeDown expects the scrape job hero-supervisor.
groups:
  - name: hero-supervisor
    rules:
      - alert: HeroNodeDown
        expr: up{job="hero-supervisor"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape the node
          runbook: docs/operations/troubleshooting.md#a-node-is-down
      - alert: HeroMemberFailed
        expr: >-
          max by (job) (hero_cluster_members{state="failed"} > 0
            unless hero_cluster_members{state="failed"} <= ignoring (state) group_left hero_cluster_replaced_members)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A member of the cluster has failed
          runbook: docs/operations/troubleshooting.md#a-node-is-down
      - alert: HeroNodeAlone
        expr: hero_cluster_alone == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The node finds no peers
          runbook: docs/operations/troubleshooting.md#a-node-is-down
      - alert: HeroStoreUnwritable
        expr: hero_store_writable == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node rejects new jobs
          runbook: docs/operations/troubleshooting.md#the-disk-is-full
      - alert: HeroQueueBehind
        expr: hero_jobs_oldest_queued_seconds > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A job has waited for over ten minutes
          runbook: docs/operations/troubleshooting.md#a-job-does-not-start
      - alert: HeroQueueOnHold
        expr: hero_queues_on_hold > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The machine lacks resources to start jobs
          runbook: docs/operations/troubleshooting.md#a-job-does-not-start
      - alert: HeroRetriesExhausted
        expr: increase(hero_jobs_exhausted_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Jobs failed despite retries
          runbook: docs/operations/troubleshooting.md#a-job-fails-or-does-not-end
      - alert: HeroScheduleFailing
        expr: max by (job, schedule) (hero_schedule_failing) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A schedule cannot create or start jobs
          runbook: docs/operations/troubleshooting.md#a-schedule-does-not-run
      - alert: HeroScheduleMissed
        # A node counts the runs that it missed while down before its first scrape, so increase() cannot see them.
        expr: >-
          increase(hero_schedule_firings_total{outcome=~"missed|refused"}[1h]) > 0
          or (hero_schedule_firings_total{outcome=~"missed|refused"} > 0
            and on (job, instance) time() - process_start_time_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: A scheduled run did not happen
          runbook: docs/operations/troubleshooting.md#a-schedule-does-not-run
      - alert: HeroWebhookFailing
        expr: >-
          hero_webhook_waiting > 0
          unless ignoring (outcome) increase(hero_webhook_messages_total{outcome="delivered"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A webhook delivers nothing
          runbook: docs/operations/troubleshooting.md#a-webhook-is-not-delivered
      - alert: HeroAPICertificateExpiring
        expr: hero_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The API certificate expires within 14 days
          runbook: docs/operations/troubleshooting.md#a-certificate-expires
      - alert: HeroPeerCertificateExpiring
        expr: hero_cluster_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The peer certificate expires within 14 days
          runbook: docs/operations/troubleshooting.md#a-certificate-expires
      - alert: HeroNodeUnhealthy
        expr: max by (job, kind, subject) (hero_problem{kind=~"node_unhealthy|node_fails_jobs"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node or worker cannot run jobs reliably
          runbook: docs/operations/troubleshooting.md#a-node-is-unhealthy
      - alert: HeroDiskLow
        expr: max by (job, kind, subject) (hero_problem{kind="disk_low"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node is running out of disk space
          runbook: docs/operations/troubleshooting.md#the-disk-is-full
      - alert: HeroConnectionsLow
        expr: max by (job, kind, subject) (hero_problem{kind="connections_low"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: PostgreSQL is running out of connections
          runbook: docs/operations/troubleshooting.md#the-database-has-too-many-clients
      - alert: HeroLeaseTooShort
        # The problem lasts only five minutes, so the rule has no `for`, and keeps it visible for an hour.
        expr: max by (job, kind, subject) (max_over_time(hero_problem{kind="lease_too_short"}[1h]))
        labels: {severity: warning}
        annotations:
          summary: Running work was killed during a database outage
          runbook: docs/operations/troubleshooting.md#a-database-outage-killed-jobs
      - alert: HeroQueueUnserved
        expr: max by (job, kind, subject) (hero_problem{kind="queue_unserved"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No node or worker can run a runner's jobs
          runbook: docs/operations/troubleshooting.md#a-job-does-not-start
      - alert: HeroJobStarving
        expr: max by (job, kind, subject) (hero_problem{kind="job_starving"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A large job has held back smaller ones for an hour without getting its resources
          runbook: docs/operations/troubleshooting.md#a-job-does-not-start
      - alert: HeroWorkNeedsAttention
        expr: max by (job, kind, subject) (hero_problem{kind=~"run_lost|run_out_of_order|dependency_missing"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A scheduled run is lost or out of order, or a job waits for one that does not exist
          runbook: docs/operations/troubleshooting.md#a-schedule-does-not-run
      - alert: HeroJobsStuck
        expr: max by (job, kind, subject) (hero_problem{kind=~"job_stuck|results_held"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A job is still running long after its timeout, or its result waits for a node that is down
          runbook: docs/operations/troubleshooting.md#a-job-fails-or-does-not-end
      - alert: HeroScheduledRunsInTrouble
        expr: max by (job, kind, subject) (hero_problem{kind=~"schedule_slow|schedule_blocked|schedule_runs_failing"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A schedule's runs take too long, hold up later ones or keep failing
          runbook: docs/operations/troubleshooting.md#a-schedule-does-not-run
      - alert: HeroServiceFailing
        expr: max by (job, kind, subject) (hero_problem{kind=~"service_access_lost|service_failing|service_halted|service_unplaced"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A service is not healthy
          runbook: docs/operations/troubleshooting.md#a-service-is-not-healthy
      - alert: HeroJobsFailing
        expr: max by (job, kind, subject) (hero_problem{kind="jobs_failing"})
        labels: {severity: warning}
        annotations:
          summary: The jobs of a runner or task keep failing
          runbook: docs/operations/troubleshooting.md#a-job-fails-or-does-not-end
      - alert: HeroCriticalProblem
        expr: max by (job, kind, subject) (hero_problem{kind=~"address_shared|commits_lost|no_majority|runner_unavailable|state_unreadable|transfer_failing"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A runner is unavailable or its jobs cannot move, a node has no majority, stored state is lost or unreadable, or two nodes share an address
          runbook: docs/operations/troubleshooting.md#other-problems
      - alert: HeroOtherProblem
        # Every kind without a rule of its own, including those of later releases.
        expr: >-
          max by (job, kind, subject) (hero_problem{
            kind!~"node_(down|alone|unhealthy|fails_jobs)|address_shared|no_majority|state_unreadable",
            kind!~"database_unavailable|commits_lost|disk_low|connections_low|lease_too_short",
            kind!~"queue_unserved|runner_unavailable|transfer_failing|job_(starving|stuck)|jobs_failing|results_held|dependency_missing",
            kind!~"run_(lost|out_of_order)|schedule_(failing|slow|blocked|runs_failing)",
            kind!~"service_(access_lost|failing|halted|unplaced)"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster needs attention
          runbook: docs/operations/troubleshooting.md#other-problems
