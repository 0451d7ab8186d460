# Prometheus rules for the metrics of queries.yml, for a scrape at least once a minute.
# docs/operations/monitoring.md says what to do about each alert.
groups:
  - name: fence
    rules:
      - alert: FenceKeyWithoutOwner
        expr: fence_key_owned == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No process has a lease on {{ $labels.namespace }}/{{ $labels.key }}"

      # A handover leaves a shard without an owner for a few seconds. Without a member, the number
      # of shards is not known.
      - alert: FenceShardsWithoutOwner
        expr: fence_fleet_owned_shards < fence_fleet_shards or fence_fleet_members == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The fleet {{ $labels.namespace }} has shards without an owner; run fence history"

      # A deploy leaves shards without an executor only while none is running.
      - alert: FenceShardsWithoutExecutor
        expr: fence_space_unserved_shards > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The space {{ $labels.space }} has shards without an executor; run fence shards"

      # A success that a wrong clock dated in the future would hide every failure until then.
      - alert: FenceJobOverdue
        expr: fence_job_age_seconds > fence_job_max_age_seconds or fence_job_age_seconds < -300
        labels: {severity: critical}
        annotations:
          summary: >-
            The job {{ $labels.namespace }}/{{ $labels.key }} has not succeeded in time, or its last
            success is dated in the future; run fence status

      # Not increase(): a failover or a claim can raise the epoch by any amount.
      - alert: FenceFrequentHandovers
        expr: changes(fence_key_epoch[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.key }} keeps changing its owner"

      # A handover or a failover can cause a few refusals, and waiting for a key (ZF016) is normal.
      # Damaged data or a removed guard never is. The SQL edition lacks this metric.
      - alert: FenceRefusals
        expr: >
          increase(fence_errors_total{code=~"ZF00[1-578]"}[10m]) > 10
          or increase(fence_errors_total{code=~"ZF019|ZF020"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Fence refuses calls with {{ $labels.code }}; run fence refusals"

      - alert: FenceDoctorErrors
        expr: fence_doctor_findings{severity="error"} > 0
        labels: {severity: critical}
        annotations:
          summary: Writes can bypass Fence, or data can be lost; run fence doctor

      # Longer than the query is cached, so that a passing condition stays quiet.
      - alert: FenceDoctorWarnings
        expr: fence_doctor_findings{severity="warning"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The protection is weaker than it should be; run fence doctor

      # The rules above are silent without their metrics. If you monitor several clusters, repeat
      # this one for each, with a label that selects it.
      - alert: FenceNoPrimary
        expr: absent(fence_database_standby == 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No primary reports Fence's metrics

      # The exporter reports the failure of a cached query only at the scrape that ran it.
      - alert: FenceQueryFails
        expr: >
          fence_database_standby and on (job, instance) pg_exporter_last_scrape_error == 1
          or fence_database_standby unless on (job, instance) fence_doctor_findings
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A query of the exporter fails; see its log, and check its grants
