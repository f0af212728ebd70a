# Prometheus alert rules. docs/operating/alerts.md says what to do about each alert.
# They expect one scrape job per cluster, with "mufakat" in its name.
groups:
  - name: mufakat
    rules:
      # The second line finds a job whose targets have vanished from service discovery. After a day the third takes
      # over, if no other cluster is left.
      - alert: MufakatClusterDown
        expr: >-
          avg by (job) (up{job=~".*mufakat.*"}) <= 0.5
          or (count by (job) (count_over_time(up{job=~".*mufakat.*"}[1d])) unless on (job) up)
          or absent_over_time(up{job=~".*mufakat.*"}[1d])
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot scrape a majority of the nodes."
      - alert: MufakatNodeDown
        expr: up{job=~".*mufakat.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
      - alert: MufakatNoLeader
        expr: max by (job, group) (mufakat_raft_is_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Group {{ $labels.group }} has no leader."
      - alert: MufakatUnderReplicated
        expr: max by (job, group) (mufakat_replicas_in_sync) < max by (job, group) (mufakat_replicas_wanted)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} has too few replicas in sync."
      - alert: MufakatMembersUnreached
        expr: mufakat_members_unreached > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach every member."
      - alert: MufakatFrequentElections
        expr: sum by (job) (increase(mufakat_raft_elections_total[10m])) > 3
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Nodes keep starting elections. The dashboard's timeline shows which groups and nodes."
      - alert: MufakatShardLost
        expr: max by (job, group) (mufakat_shard_lost) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Queue shard {{ $labels.group }} has lost its majority."
      - alert: MufakatGroupStopped
        expr: mufakat_group_stopped > 0
        labels: { severity: critical }
        annotations:
          summary: "Group {{ $labels.group }} has stopped on {{ $labels.instance }}."
      - alert: MufakatDiskFull
        expr: mufakat_disk_full > 0 or max_over_time(mufakat_disk_missing_bytes[1m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full."
      - alert: MufakatMemoryShort
        expr: max_over_time(mufakat_memory_short[1m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is short of memory, so publishes, new jobs and writes to stores are refused."
      - alert: MufakatDiskDamaged
        expr: max by (job, instance) (mufakat_repairs_total > 0 or mufakat_repairing > 0 or mufakat_snapshots_damaged > 0)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} found damaged data at startup."
      - alert: MufakatSlowDisk
        expr: histogram_quantile(0.99, rate(mufakat_log_fsync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 of fdatasync on {{ $labels.instance }} is above 100 ms."
      - alert: MufakatUnfitToLead
        expr: mufakat_unfit_to_lead > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is unhealthy and avoids leading: {{ $labels.reason }}."
      - alert: MufakatClockSkew
        expr: abs(mufakat_clock_skew_seconds) >= 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the other nodes' by {{ $value }} s."
      - alert: MufakatSlowReplication
        expr: histogram_quantile(0.99, rate(mufakat_replication_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 of replication on {{ $labels.instance }} is above 500 ms."
      - alert: MufakatLongTurns
        expr: sum by (job, instance) (rate(mufakat_engine_long_turns_total[5m])) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The loop of {{ $labels.instance }} often exceeds its time budget."
      - alert: MufakatSnapshotsFailing
        expr: increase(mufakat_snapshots_failed_total[30m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} failed to take a snapshot."
      - alert: MufakatServerErrors
        expr: sum by (job) (rate(mufakat_requests_total{status=~"5..",operation!~"node.*|cache.(poll|keep)"}[5m])) / sum by (job) (rate(mufakat_requests_total{operation!~"node.*|cache.(poll|keep)"}[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "More than 5% of requests fail. The dashboard's Performance page names the operations."
      # A single killed client is not worth an alert.
      - alert: MufakatNearCacheSlowClients
        expr: sum by (job) (increase(mufakat_near_cache_slow_clients_total[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Slow clients of the near cache keep delaying writes. `mufakat cache stats` names them."
      - alert: MufakatQueueStalled
        expr: max by (job, queue) (mufakat_queue_oldest_ready_age_seconds unless mufakat_queue_paused == 1) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ $labels.queue }} has a ready message older than 15 minutes."
      - alert: MufakatQueueNearBound
        expr: max by (job, queue) (mufakat_queue_fill_ratio) > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ $labels.queue }} has used more than 80 % of its bound. A full queue refuses publishes."
      - alert: MufakatDeadLetters
        expr: max by (job, queue) (mufakat_queue_dead_messages) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ $labels.queue }} has dead letters."
      - alert: MufakatPushStalled
        expr: max by (job, queue) (mufakat_push_stall_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The endpoint of queue {{ $labels.queue }} has taken no message for five minutes."
      - alert: MufakatTopicNearLimit
        expr: max by (job, topic) (mufakat_topic_fill_ratio) > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A subscription's backlog takes more than 80 % of topic {{ $labels.topic }}. A full topic refuses publishes."
      - alert: MufakatSubscriptionStalled
        expr: max by (job, topic) (mufakat_topic_backlog_age_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A queue that subscribes to topic {{ $labels.topic }} is more than 5 minutes behind."
      - alert: MufakatEffectsBlocked
        expr: max by (job, store) (mufakat_store_blocked_effects) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A target refuses messages, events or jobs that store {{ $labels.store }} has committed."
      - alert: MufakatEffectsNearLimit
        expr: max by (job, store) (mufakat_store_effects_fill_ratio) > 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The waiting effects of store {{ $labels.store }} have used more than 80 % of their limit. At the limit, it refuses transactions for their target."
      - alert: MufakatStoresNearLimit
        expr: max by (job) (mufakat_stores_fill_ratio) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The stores of a shard have used more than 80 % of one of its limits. A full shard refuses new keys."
      - alert: MufakatJobsWaiting
        expr: max by (job, queue) (mufakat_job_queue_oldest_waiting_age_seconds unless mufakat_job_queue_paused == 1) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Job queue {{ $labels.queue }} has a job that has waited for more than 15 minutes."
      - alert: MufakatJobsWithoutWorker
        expr: max by (job, queue) (mufakat_job_queue_no_worker) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Job queue {{ $labels.queue }} has jobs to run and no worker."
      - alert: MufakatJobsFailing
        expr: max by (job, queue) (increase(mufakat_job_queue_failed_total[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Jobs of {{ $labels.queue }} keep failing."
      - alert: MufakatJobsNearLimit
        expr: max by (job) (mufakat_jobs_fill_ratio) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A shard, or a job queue with a bound, has used more than 80 % of its room for jobs. `mufakat jobs ls` shows which queues keep them."
      - alert: MufakatQueuesOmitted
        expr: max by (job) (mufakat_queues_omitted + mufakat_job_queues_omitted or mufakat_queues_omitted) > 0
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "Some queues have no metrics, because of --metrics-queues."
      - alert: MufakatQueuesUnreadable
        expr: mufakat_queue_survey_success == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot read its queues."
      - alert: MufakatRedisDown
        expr: mufakat_redis_up == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no usable Redis primary for some keys of its {{ $labels.store }}."
      - alert: MufakatRedisUnderReplicated
        expr: mufakat_redis_replicas < mufakat_redis_replicas_wanted
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "A Redis primary for the {{ $labels.store }} of {{ $labels.instance }} has too few replicas."
      - alert: MufakatRedisConflict
        expr: mufakat_redis_conflicts > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} finds a foreign Redis, or sentinels that disagree, for its {{ $labels.store }}."
      - alert: MufakatRedisUnfit
        expr: mufakat_redis_problems > 0 unless mufakat_redis_problems == mufakat_redis_conflicts
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} finds fault with a Redis server for its {{ $labels.store }}."
      - alert: MufakatLedgerNoQuorum
        expr: max by (job) (mufakat_ledger_validators_reached - mufakat_ledger_validators_needed unless mufakat_ledger_closed == 1) < 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The ledger has no quorum. `mufakat status` shows which nodes are unreachable."
      - alert: MufakatLedgerClosed
        expr: max by (job) (mufakat_ledger_closed) > 0
        labels: { severity: warning }
        annotations:
          summary: "The ledger is closed, and takes no new entries."
      - alert: MufakatLedgerEquivocation
        expr: max by (job) (mufakat_ledger_liars) > 0
        labels: { severity: critical }
        annotations:
          summary: "A validator signed conflicting messages. The dashboard's Ledger page names it."
      - alert: MufakatLedgerNotSigning
        expr: mufakat_ledger_signs == 0 unless mufakat_ledger_closed == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} only observes the ledger."
      - alert: MufakatLedgerViewChanges
        expr: max by (job) (changes(mufakat_ledger_view[10m])) > 2
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The ledger keeps changing its primary. The dashboard's timeline names each one."
      - alert: MufakatCertificateExpiring
        expr: time() > mufakat_certificate_renewal_timestamp_seconds
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} is due for renewal."
      - alert: MufakatClientCertificateExpiring
        expr: time() > mufakat_client_certificate_renewal_timestamp_seconds
        labels: { severity: warning }
        annotations:
          summary: "The --client-cert of {{ $labels.instance }} is due for renewal."
      - alert: MufakatCaExpiring
        expr: time() > min by (job) (mufakat_ca_renewal_timestamp_seconds)
        labels: { severity: warning }
        annotations:
          summary: "The CA certificate is due for renewal."
      - alert: MufakatCertificateNotLoaded
        expr: mufakat_certificate_file_unusable + mufakat_certificate_restart_needed > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not use its new certificate."
      - alert: MufakatTokenExpiring
        expr: max by (job) (mufakat_tokens_expiring) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "A token expires soon. `mufakat token ls` shows which."
      # Backups are expected while a backup token exists, or if there were two in the last week. The time runs from the
      # last backup, or else from the creation of that token. 26 hours suit a daily backup.
      - alert: MufakatBackupOverdue
        expr: >-
          time() - (
            max by (job) (mufakat_backup_last_success_timestamp_seconds) > 0
            or max by (job) (mufakat_backup_expected_since_timestamp_seconds)
          ) > 26 * 3600
          and (
            max by (job) (mufakat_backup_expected_since_timestamp_seconds) != 0
            or changes((max by (job) (mufakat_backup_last_success_timestamp_seconds) > 0)[7d:10m]) > 0
          )
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The cluster has had no verified backup for more than a day."
      - alert: MufakatAccessDenials
        expr: sum by (job, reason) (rate(mufakat_access_denials_total[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Nodes keep denying requests: {{ $labels.reason }}."
      - alert: MufakatAuditFailing
        expr: mufakat_audit_failing > 0 or increase(mufakat_audit_lost_total[15m]) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log."
      - alert: MufakatAuditDamaged
        expr: mufakat_audit_damaged > 0
        labels: { severity: critical }
        annotations:
          summary: "The audit log of {{ $labels.instance }} was edited or damaged."
      - alert: MufakatAuditUnanchored
        expr: mufakat_audit_unanchored > 0 and changes(mufakat_ledger_entries_total[15m]) == 0 unless mufakat_ledger_closed == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The audit log of {{ $labels.instance }} is not reaching the ledger."
      - alert: MufakatSpansDropped
        expr: rate(mufakat_trace_spans_exported_total[10m]) < 0.9 * rate(mufakat_trace_spans_total[10m])
        for: 15m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} drops more than 10% of its spans."
