# Alert rules for Prometheus, on the metrics that each server has at /metrics.
groups:
  - name: weir
    rules:
      - alert: WeirDown
        expr: up{job="weir"} == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} does not answer" }
      - alert: WeirUnhealthy
        expr: gnatsd_healthz_status == 1
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} is not healthy; /healthz?details=1 says why and what to do" }
      - alert: WeirStorageNotWritable
        expr: weir_storage_writable == 0
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} refuses changes: its disk is full or has failed" }
      - alert: WeirDiskStalled
        expr: weir_disk_stalled_seconds > 10
        labels: { severity: critical }
        annotations: { summary: "The disk of {{ $labels.instance }} has not responded for {{ $value | humanizeDuration }}" }
      - alert: WeirReplicaBehind
        expr: weir_replica_lag_entries > 10000
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.replica }} is {{ $value }} entries behind in {{ $labels.account }} {{ $labels.stream_name }}" }
      - alert: WeirDiskSlow
        expr: histogram_quantile(0.99, rate(weir_log_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "One sync in a hundred takes {{ $value }} s on {{ $labels.instance }}; publishers wait for it" }
      - alert: WeirStorageFillsUp
        expr: gnatsd_varz_jetstream_stats_storage / gnatsd_varz_jetstream_config_max_storage > 0.85
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of the storage that streams may take" }
      - alert: WeirSlowConsumers
        expr: increase(gnatsd_varz_slow_consumers[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has closed clients that do not keep up" }
      - alert: WeirConsumerStalled
        expr: jetstream_consumer_num_pending{is_consumer_leader="true"} > 0 and jetstream_consumer_last_delivery_seconds > 600
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "Nobody fetches from {{ $labels.stream_name }} > {{ $labels.consumer_name }} in {{ $labels.account }}" }
