# Prometheus alert rules. Scrape Weir with honor_labels: true (docs/operations/monitoring.md).
groups:
  - name: weir
    rules:
      - alert: WeirNoLeader
        # "or vector(0)" covers the case in which no job manager can be scraped.
        expr: (sum(weir_raft_leader) or vector(0)) < 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The Weir cluster has no leader
          description: Running jobs continue, but checkpoints and restarts are blocked. Check that a majority of the job managers are running and can reach each other.
      - alert: WeirJobFailed
        # A former leader keeps its last value, so use the maximum.
        expr: max(weir_jobs{state="FAILED"}) > (max(weir_jobs{state="FAILED"} offset 10m) or vector(0))
        labels: {severity: critical}
        annotations:
          summary: A job has failed
          description: "The job will not be restarted. Find it with `weir list`, and the cause with `weir status JOB`."
      - alert: WeirJobRestarts
        expr: increase(weir_job_restarts_total[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "Job {{ $labels.job }} keeps restarting"
          description: "{{ $value | humanize }} restarts in 15 minutes. `weir status JOB` shows the last failure."
      - alert: WeirCheckpointsFail
        expr: increase(weir_checkpoints_failed_total[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "Checkpoints of job {{ $labels.job }} are failing"
          description: "Exactly-once sinks commit only when a checkpoint completes, and a restart would use an old checkpoint. `weir status JOB` shows the cause."
      - alert: WeirBackpressured
        expr: max by (job, vertex) (rate(weir_backpressured_milliseconds_total[5m])) > 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.vertex }} of job {{ $labels.job }} is backpressured"
          description: The vertex is backpressured more than 90% of the time. The bottleneck is the first downstream vertex that is not backpressured, or the system that the sink writes to.
