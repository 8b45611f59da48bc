# Alert rules for Prometheus, on the metrics that each server has at /metrics.
groups:
  - name: weir
    rules:
      # In Kubernetes, one job usually scrapes all pods, so helm-values.yaml gives the servers a label.
      - alert: WeirDown
        expr: up{job="weir"} == 0 or up{weir="server"} == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} does not answer Prometheus" }
      - alert: WeirUnhealthy
        expr: gnatsd_healthz_status == 1
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} is not healthy; /healthz?details=1 says why and what to do" }
      - alert: WeirStorageNotWritable
        expr: weir_storage_writable == 0
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} refuses writes because its disk is full or has failed" }
      - alert: WeirDiskStalled
        expr: weir_disk_stalled_seconds > 10
        labels: { severity: critical }
        annotations: { summary: "The disk of {{ $labels.instance }} has not responded for {{ $value | humanizeDuration }}" }
      - alert: WeirReplicaBehind
        expr: weir_replica_lag_entries > 10000
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.replica }} is {{ $value }} log entries behind in {{ $labels.account }} > {{ $labels.stream_name }}" }
      - alert: WeirDiskSlow
        expr: histogram_quantile(0.99, rate(weir_log_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "The slowest 1% of fsyncs take {{ $value }} s or more on {{ $labels.instance }}, which delays publishers" }
      - alert: WeirStorageFillsUp
        expr: gnatsd_varz_jetstream_stats_storage / gnatsd_varz_jetstream_config_max_storage > 0.85
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its max_file_store" }
      - alert: WeirSlowConsumers
        expr: increase(gnatsd_varz_slow_consumers[10m]) > 0
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has disconnected clients that read too slowly" }
      - alert: WeirConsumerStalled
        expr: jetstream_consumer_num_pending{is_consumer_leader="true"} > 0 and jetstream_consumer_last_delivery_seconds > 600
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.account }} > {{ $labels.stream_name }} > {{ $labels.consumer_name }} has a backlog and delivers nothing" }
      # These metrics come from weir backup, with --metrics or --metrics-file. A single run is expected once a day.
      - alert: WeirBackupTooOld
        expr: >-
          time() - weir_backup_last_success_timestamp_seconds
          > 900 + 2 * (weir_backup_interval_seconds > 0 or weir_backup_interval_seconds + 43200)
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "The last complete backup is {{ $value | humanizeDuration }} old; read the output of weir backup" }

  # One rule for each kind in docs/troubleshooting.md. The console and /problemz name the object and the remedy.
  - name: weir-problems
    rules:
      - alert: WeirProblemServerDown
        expr: weir_problems{kind="server_down"} > 0
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "Another server is down or unreachable; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemExcluded
        expr: weir_problems{kind="excluded"} > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "The cluster refuses the version of this server; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemRemoved
        expr: weir_problems{kind="removed"} > 0
        for: 5m
        labels: { severity: critical }
        annotations: { summary: "This server was removed from the cluster; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemSplit
        expr: weir_problems{kind="split"} > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "This server is not part of the same JetStream cluster as its peers; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemDiskFailed
        expr: weir_problems{kind="disk_failed"} > 0
        labels: { severity: critical }
        annotations: { summary: "A write or fsync to the disk has failed; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemDiskFull
        expr: weir_problems{kind="disk_full"} > 0
        labels: { severity: critical }
        annotations: { summary: "The disk is full; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemDiskStalled
        expr: weir_problems{kind="disk_stalled"} > 0
        labels: { severity: critical }
        annotations: { summary: "The disk does not respond; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemCheckpointFailed
        expr: weir_problems{kind="checkpoint_failed"} > 0
        for: 5m
        labels: { severity: critical }
        annotations: { summary: "A checkpoint cannot be written; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemCertificateExpired
        expr: weir_problems{kind="certificate_expired"} > 0
        labels: { severity: critical }
        annotations: { summary: "A TLS certificate has expired; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemJWTExpired
        expr: weir_problems{kind="jwt_expired"} > 0
        labels: { severity: critical }
        annotations: { summary: "The JWT of an account or operator has expired; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemLeafDown
        expr: weir_problems{kind="leaf_down"} > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "This leaf node is not connected to a remote; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemLost
        expr: weir_problems{kind="lost"} > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "The only replica of a stream is gone; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemDamaged
        expr: weir_problems{kind="damaged"} > 0
        labels: { severity: critical }
        annotations: { summary: "A replica is corrupt or has stopped; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemUnknownAccount
        expr: weir_problems{kind="unknown_account"} > 0
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "The account of a stream is unknown; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemNoLeader
        expr: weir_problems{kind="no_leader"} > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "A stream or the catalog (meta group) has no leader; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemNoQuorum
        expr: weir_problems{kind="no_quorum"} > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "A stream has too few up-to-date replicas to commit writes; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemServerFull
        expr: weir_problems{kind="server_full"} > 0
        labels: { severity: critical }
        annotations: { summary: "Publishes are refused because the server has reached its storage limit; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemAccountFull
        expr: weir_problems{kind="account_full"} > 0
        labels: { severity: critical }
        annotations: { summary: "Publishes are refused because an account has reached its storage limit; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemStreamFull
        expr: weir_problems{kind="stream_full"} > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "Publishes are refused because a stream is full; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemConnectionsFull
        expr: weir_problems{kind="connections_full"} > 0
        labels: { severity: critical }
        annotations: { summary: "Clients are refused at max_connections, or for lack of open files; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemLoginUndecided
        expr: weir_problems{kind="login_undecided"} > 0
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "Logins fail because the server cannot check them; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemMirrorStopped
        expr: weir_problems{kind="mirror_stopped"} > 0
        labels: { severity: critical }
        annotations: { summary: "A mirror has stopped because its origin was recreated; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemConsumerLoss
        expr: weir_problems{kind="consumer_loss"} > 0
        labels: { severity: critical }
        annotations: { summary: "The limits of a stream remove messages before their delivery; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemMQTTDrops
        expr: weir_problems{kind="mqtt_drops"} > 0
        labels: { severity: critical }
        annotations: { summary: "Messages for an MQTT session are being dropped; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemReplicasMissing
        expr: weir_problems{kind="replicas_missing"} > 0
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "Streams have fewer replicas than they ask for; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemZoneShared
        expr: weir_problems{kind="zone_shared"} > 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "Streams would lose their majority with a single zone; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemMoveAbandoned
        expr: weir_problems{kind="move_abandoned"} > 0
        labels: { severity: warning }
        annotations: { summary: "The move of a stream was given up because it did not fit; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemStopping
        expr: weir_problems{kind="stopping"} > 0
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "The server has been stopping for ten minutes; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemCatchingUp
        expr: weir_problems{kind="catching_up"} > 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "Replicas have been catching up for 15 minutes; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemClock
        expr: weir_problems{kind="clock"} > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "The clock differs from those of the other servers; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemCertificateExpiring
        expr: weir_problems{kind="certificate_expiring"} > 0
        labels: { severity: warning }
        annotations: { summary: "A TLS certificate expires soon; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemSetAside
        expr: weir_problems{kind="set_aside"} > 0
        labels: { severity: warning }
        annotations: { summary: "Quarantined data may hold the last copy of some messages; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemSourceFailing
        expr: weir_problems{kind="source_failing"} > 0
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "A mirror or source cannot copy messages; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemLimit
        expr: weir_problems{kind="limit"} > 0
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "The server keeps refusing requests or dropping messages at an internal limit; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemCreateRefused
        expr: weir_problems{kind="create_refused"} > 0
        labels: { severity: warning }
        annotations: { summary: "New streams or consumers are refused because of a limit; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemSlowConsumer
        expr: weir_problems{kind="slow_consumer"} > 0
        labels: { severity: warning }
        annotations: { summary: "Clients that read too slowly are being disconnected; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemMemoryShort
        expr: weir_problems{kind="memory_short"} > 0
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "The server is running out of memory; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemMoveStuck
        expr: weir_problems{kind="move_stuck"} > 0
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "A drain or rebalance is stuck; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemConsumerStuck
        expr: weir_problems{kind="consumer_stuck"} > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "A consumer, or one of its subjects, gets no acknowledgements; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemConsumerUnread
        expr: weir_problems{kind="consumer_unread"} > 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "A consumer with a backlog has no client; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemConsumerFilter
        expr: weir_problems{kind="consumer_filter"} > 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "The filter of a consumer matches nothing; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemMQTTAbandoned
        expr: weir_problems{kind="mqtt_abandoned"} > 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "Messages pile up for an MQTT session without a client; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemMQTTSlow
        expr: weir_problems{kind="mqtt_slow"} > 0
        for: 1m
        labels: { severity: warning }
        annotations: { summary: "Messages pile up for a connected MQTT subscriber; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemLeafBacklog
        expr: weir_problems{kind="leaf_backlog"} > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "MQTT messages pile up for a leaf connection; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemUnacknowledged
        expr: weir_problems{kind="unacknowledged"} > 0
        labels: { severity: warning }
        annotations: { summary: "Messages were removed or reached max_deliver without an acknowledgement; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemDeadLetters
        expr: weir_problems{kind="dead_letters"} > 0
        labels: { severity: warning }
        annotations: { summary: "Messages have failed, and nothing reads their dead letters; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemHandshakeFailed
        expr: weir_problems{kind="handshake_failed"} > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "TLS handshakes keep failing; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemImportUnfinished
        expr: weir_problems{kind="import_unfinished"} > 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "An unfinished import hides a stream; see {{ $labels.instance }}/problemz" }
      - alert: WeirProblemConsumersGone
        expr: weir_problems{kind="consumers_gone"} > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "A memory stream has no consumers since a restart, and drops messages; see {{ $labels.instance }}/problemz" }
