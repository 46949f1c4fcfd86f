# Alert rules for Prometheus. Name this file under rule_files in prometheus.yml. docs/reference/metrics.md says what to do about
# each alert. The first rule needs the job name "emqttd".
groups:
  - name: emqttd
    rules:
      - alert: EmqttdDown
        expr: up{job="emqttd"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: The broker is down, or Prometheus cannot reach its HTTP listener.

      - alert: EmqttdWorkerMissing
        expr: emqttd_workers_answering < emqttd_workers
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: only {{ $value }} worker processes respond"
          description: A worker has crashed and does not start again. The log has the reason.

      - alert: EmqttdFailing
        expr: emqttd_health == 2
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot do its work"
          description: emqttd ctl alerts list says why, and what to do.

      - alert: EmqttdLosesOrRefuses
        expr: max by (job, instance, kind) (emqttd_alerts_active{severity="error"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has lost messages or locks clients out: {{ $labels.kind }}"
          description: emqttd ctl alerts list says what to do. An alert about lost messages stays until it is acknowledged.

      - alert: EmqttdNeedsAttention
        expr: max by (job, instance, kind) (emqttd_alerts_active{severity="warning"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a warning: {{ $labels.kind }}"
          description: emqttd ctl alerts list says what to do.

      - alert: EmqttdRefusesClients
        expr: emqttd_limit_reached == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses clients: {{ $labels.limit }}"
          description: Connected clients keep their service. Raise the limit, or add a node.

      - alert: EmqttdConnectionsNearLimit
        expr: emqttd_connections / emqttd_connections_limit > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: listener {{ $labels.listener }} has {{ $value | humanizePercentage }} of its connections"
          description: Clients are refused at the limit. Raise max_connections of the listener, or the limit of open files.

      - alert: EmqttdOpenFilesNearLimit
        expr: emqttd_open_files / emqttd_open_files_limit > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open files"
          description: Raise the limit with ulimit -n, or with LimitNOFILE= in the systemd unit.

      - alert: EmqttdMemoryNearLimit
        expr: emqttd_memory_unreclaimable_bytes / emqttd_memory_limit_bytes > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory"
          description: At 100 % the broker refuses clients until memory is free again.

      - alert: EmqttdQueuesNearLimit
        expr: emqttd_queued_bytes / emqttd_queued_limit_bytes > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: waiting messages use {{ $value | humanizePercentage }} of their memory"
          description: Subscribers are offline or too slow. At 100 % sessions without a store drop messages.

      - alert: EmqttdStoreFailing
        expr: emqttd_store_failing == 1 or emqttd_store_full == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: the store takes no changes"
          description: Messages that must be stored are refused. The log has the reason, such as a full disk.

      - alert: EmqttdBackupFailing
        expr: emqttd_backup_failing == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the scheduled backup fails"
          description: The log and emqttd ctl alerts list have the reason, such as a full disk.

      - alert: EmqttdStoreDamaged
        expr: emqttd_store_losses > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: damage in the store has cost data"
          description: Run `emqttd ctl store status` to list the losses.

      - alert: EmqttdStoreSlow
        expr: emqttd_store_oldest_batch_seconds > 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: a batch has waited {{ $value | humanizeDuration }} for the disk"
          description: Publishers with QoS 1 and 2 wait for their acknowledgements.

      - alert: EmqttdStoreNearLimit
        expr: emqttd_store_used_bytes / emqttd_store_limit_bytes > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the store has {{ $value | humanizePercentage }} of store.max_size"
          description: At 100 % messages that must be stored are refused.

      - alert: EmqttdSlow
        expr: histogram_quantile(0.99, rate(emqttd_event_loop_delay_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: clients wait {{ $value | humanizeDuration }} because the process is busy"
          description: The process needs more CPU time. Use more workers, or move clients to another node.

      - alert: EmqttdMessagesDropped
        expr: increase(emqttd_deliveries_dropped_total{reason=~"queue_full|store_full|mailbox_full|congested"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has dropped {{ $value | humanize }} messages: {{ $labels.reason }}"
          description: Subscribers read more slowly than others publish, or the store is short of space.

      - alert: EmqttdAuthenticatorFailing
        expr: increase(emqttd_authentication_failures_total[5m]) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: an authenticator does not respond"
          description: Clients may be unable to connect. The log names the authenticator and the reason.

      - alert: EmqttdCertificateExpires
        # A certificate from ACME may last less than seven days. The next alert covers it.
        expr: emqttd_certificate_expiry_timestamp_seconds - time() < 7 * 86400 unless emqttd_acme_expiry_timestamp_seconds
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.setting }} {{ $labels.of }} expires in {{ $value | humanizeDuration }}"
          description: Replace the file. Listeners read it again within seconds, the cluster after a reload.

      - alert: EmqttdAcmeFailing
        expr: max by (job, instance) (emqttd_acme_failing) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the broker cannot get its certificate by ACME"
          description: Read the reason with `emqttd ctl alerts list`.

      - alert: EmqttdClusterNodeMissing
        expr: emqttd_cluster_nodes{state="stopped"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} misses {{ $value }} members of its cluster"
          description: Start the node again, or remove it with emqttd ctl cluster remove.

      - alert: EmqttdBridgeNotConnected
        expr: emqttd_bridge_connected == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: bridge {{ $labels.bridge }} is not connected"
          description: Its messages are kept until the remote broker takes them. emqttd ctl bridges show says why it does not connect.

      - alert: EmqttdBridgeQueueNearLimit
        expr: emqttd_bridge_queue_nearly_full == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: bridge {{ $labels.bridge }} has reached 80 % of {{ $labels.limit }}"
          description: At 100 % it drops messages. Get the remote broker back, or raise the limit.

      - alert: EmqttdBridgeDropsMessages
        expr: increase(emqttd_bridge_dropped_total{reason!~"too_old|expired|offline_qos0|loop|duplicate"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: bridge {{ $labels.bridge }} has dropped {{ $value | humanize }} messages: {{ $labels.reason }}"
          description: The log names the topics and what to do.

      - alert: EmqttdRuleNotWriting
        expr: emqttd_message_rule_running == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: message rule {{ $labels.rule }} does not reach its sink"
          description: Its results wait. emqttd ctl message-rules show says why.

      - alert: EmqttdRuleSetsResultsAside
        expr: emqttd_message_rule_set_aside > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the sink of message rule {{ $labels.rule }} has refused {{ $value }} results"
          description: emqttd ctl message-rules refused shows them. Retry or discard them.

      - alert: EmqttdRuleDropsResults
        expr: increase(emqttd_message_rule_dropped_total{reason!="expired"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: message rule {{ $labels.rule }} has dropped {{ $value | humanize }} results"
          description: emqttd ctl message-rules show names the reasons.

      - alert: EmqttdPluginOff
        expr: emqttd_plugin_running == 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: plugin {{ $labels.plugin }} is switched off"
          description: emqttd ctl plugins list says why. Correct its file and load it again.
