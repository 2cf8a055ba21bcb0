# Alerts for Prometheus and vmalert. They are about time rather than counts:
# how long something waits, and when it will be full. "page" wakes somebody, and
# means that users are hurt or soon will be. A cause that may hurt nobody is a
# "ticket". Each says which command to begin with. Every problem that
# pushctl status shows on a node has an alert here; see internal/diagnosis/health.
#
# They work at scrape intervals up to 60 s. A short window may then hold fewer
# than the two samples that rate needs, so irate takes the last two instead.
#
# The jobs are called pushd and keeper, as in ../provisioning/prometheus.yml. Every
# aggregation and every match keeps the label "group", which tells fleets apart.
groups:
  - name: pushfleet-users
    rules:
      # The highest share of an incident keeps an alert firing until that incident ends.
      - alert: PushfleetUsersAffected
        expr: max by (job, group, application) (pushd_impact_peak_ratio or pushd_impact_ratio) >= 0.25
        labels: {severity: page}
        annotations:
          summary: "up to {{ $value | humanizePercentage }} of the users or messages{{ with $labels.application }} of {{ . }}{{ end }} are not served"
          cause: '{{ with printf "topk(1, pushd_impact_cause{job=%q,group=%q,application=%q})" $labels.job $labels.group $labels.application | query }}{{ . | first | label "cause" }}{{ end }}'
          runbook: "pushctl status says how they are affected, since when, and the likely cause"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#users-are-affected"
      - alert: PushfleetUsersStillAffected
        expr: max by (job, group, application) (pushd_impact_peak_ratio or pushd_impact_ratio) >= 0.05 < 0.25
        for: 3m
        labels: {severity: page}
        annotations:
          summary: "up to {{ $value | humanizePercentage }} of the users or messages{{ with $labels.application }} of {{ . }}{{ end }} are not served"
          cause: '{{ with printf "topk(1, pushd_impact_cause{job=%q,group=%q,application=%q})" $labels.job $labels.group $labels.application | query }}{{ . | first | label "cause" }}{{ end }}'
          runbook: "pushctl status says how they are affected, since when, and the likely cause"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#users-are-affected"
      - alert: PushfleetSomeUsersAffected
        expr: max by (job, group, application) (pushd_impact_peak_ratio or pushd_impact_ratio) < 0.25
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "up to {{ $value | humanizePercentage }} of the users or messages{{ with $labels.application }} of {{ . }}{{ end }} are not served"
          cause: '{{ with printf "topk(1, pushd_impact_cause{job=%q,group=%q,application=%q})" $labels.job $labels.group $labels.application | query }}{{ . | first | label "cause" }}{{ end }}'
          runbook: "pushctl status says how they are affected, since when, and the likely cause"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#users-are-affected"

  - name: pushfleet-nodes
    rules:
      - alert: PushfleetNodeDown
        expr: up{job="pushd"} == 0 unless up{pushfleet_role="gateway"}
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not responding to scrapes"
          runbook: "pushctl nodes shows whether the keepers still reach it; then read journalctl -u pushd on the machine"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      # Discovery also lists machines that are booting or shutting down.
      - alert: PushfleetGatewayDown
        expr: up{job="pushd", pushfleet_role="gateway"} == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "the gateway {{ $labels.instance }} is still listed, but has not responded to scrapes for 10 minutes"
          runbook: "pushctl nodes shows whether it has joined; read its boot log, or replace the machine"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetNodeDead
        expr: max by (job, group) (keeper_nodes{state="dead"}) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "nodes that the keepers cannot reach: {{ $value }}"
          runbook: "pushctl nodes lists them, and says what to do if a node will not return"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetNodeNotReady
        expr: pushd_ready == 0 and pushd_draining == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is running but not ready for connections"
          runbook: "pushctl stats --node ADDR shows the reason"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetNodeProblem
        expr: pushd_problem{reason=~"connections_full|second_store|message_memory_low|handshake_backlog|nats_unreachable|certificate_expired|certificate_name|memory_low|cpu_throttled|listener_failing"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} reports the problem {{ $labels.reason }}"
          runbook: "pushctl status describes the problem and suggests the next command"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetNodeWarning
        expr: pushd_problem{reason=~"link_slow|flooding|backend_slow|proxied_without_auth|tokens_without_iat|budget_too_high|weak_secret|file_refused|drain_forgotten|clients_late|traffic_changed|failures_rising|publishes_refused|stream_behind|dedup_short|clients_blocked|clients_gone|origin_refused|packet_loss|logins_unconfirmed|logins_waiting|requests_invalid|client_token|client_connect|client_subscribe|client_handler|backend_late|commands_refused|webhooks_lost|token_expiring|backup_failed|backup_overdue|store_not_grown|settings_pending|log_blocked|orders_full|last_values_unsaved|connects_refused|subscribes_refused|handshakes_failing|api_handshakes_failing"} > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} reports the problem {{ $labels.reason }}"
          runbook: "pushctl status describes the problem and suggests the next command"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetAllDrained
        expr: min by (job, group) (pushd_draining unless pushd_shadow == 1) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "every node is draining or drained, so clients cannot connect"
          runbook: "pushctl undrain lets a node accept clients again"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetConnectionsFalling
        expr: 2 * sum by (job, group) (pushd_connections unless ignoring (proto) pushd_shadow == 1) <= (sum by (job, group) (min_over_time(pushd_connections[2m] offset 3m) unless ignoring (proto) pushd_shadow offset 3m == 1) >= 20)
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "the fleet has lost half of its connections within 3 minutes"
          runbook: "pushctl closed shows why they ended; then test the public address with pushctl check URL"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetPublisherStopped
        expr: 4 * sum by (job, group, token) (rate(pushd_api_messages_total[1m]) or irate(pushd_api_messages_total[3m])) < (min_over_time((sum by (job, group, token) (rate(pushd_api_messages_total[1m]) or irate(pushd_api_messages_total[3m])))[10m:1m] offset 5m) >= 1)
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "the steady publisher with the token {{ $labels.token }} has stopped"
          runbook: "pushctl top tokens shows whether another token has taken over; otherwise check that back end"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetNodeRestarts
        expr: changes(process_start_time_seconds{job=~"pushd|keeper"}[15m]) > 2
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }} on {{ $labels.instance }} has started {{ $value }} times in 15 min"
          runbook: "pushctl knob drift shows whether it reverted a knob change; then read journalctl -u {{ $labels.job }}"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetLoopSilent
        expr: pushd_loops_silent > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "unresponsive event loops on {{ $labels.instance }}: {{ $value }}"
          runbook: "pushctl stats lists them; pushctl pprof goroutine shows where they are stuck"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetDescriptors
        expr: pushd_fds > 0.9 * (pushd_fds_max > 0)
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} uses over 90 % of its file descriptors"
          runbook: "pushctl doctor shows which limit to raise; meanwhile, limit connections with pushctl knob set conns.max"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetRecorderPaused
        expr: pushd_recorder_paused == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "the recorder on {{ $labels.instance }} is paused"
          runbook: "pushctl rec status shows the reason; usually the disk is full"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"

  - name: pushfleet-neighbours
    rules:
      - alert: PushfleetLinkSilent
        expr: pushd_links_silent > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot reach another node, so that node's users miss its messages"
          runbook: "pushctl stats shows which node; check that it is running and that its port 7405 is reachable"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"
      - alert: PushfleetInboxRefuses
        expr: (rate(pushd_inbox_refused_total[1m]) or irate(pushd_inbox_refused_total[3m])) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot store messages"
          runbook: "pushctl nodes shows whether a majority of the nodes with --inbox is running; then check their disks and logs"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
      - alert: PushfleetStoreUnavailable
        expr: pushd_problem{reason="store_unavailable"} > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot write or read stored messages"
          runbook: "pushctl stats shows the cause; check the nodes with --inbox, or the NATS servers, and their disks"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
      - alert: PushfleetStoreNeedsAttention
        expr: pushd_problem{reason=~"store_damaged|store_replaced|store_unused|not_stored|erase_failed|store_slow|store_disk_low|store_memory_low|store_not_forwarded|store_sync_unsafe|nats_payload|retention_pending"} > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "the store of {{ $labels.instance }} reports the problem {{ $labels.reason }}"
          runbook: "pushctl stats describes the problem and what to do"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
      - alert: PushfleetStoreNoSpareReplica
        expr: max by (job, group) (pushd_problem{reason="store_degraded"}) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "a replica of the message store is not in sync, so one more failure stops the store"
          runbook: "pushctl store shows which replica; check its node, its disk and port 7406"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
      - alert: PushfleetStoreDiskFull
        expr: pushd_problem{reason="store_disk_failed"} > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "the store replica on {{ $labels.instance }} cannot write to its disk"
          runbook: "pushctl store shows the free space; the replica resumes by itself once 32 MiB are free"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
      - alert: PushfleetInboxFull
        expr: increase(pushd_inbox_missed_total{reason="disk"}[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: "the message store is full and is deleting unacknowledged messages"
          runbook: "pushctl inbox shows the largest backlogs; raise inbox.bytes_max as far as the disks allow"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
      - alert: PushfleetBackEndFails
        expr: pushd_events_failing > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "the back end is not accepting events from {{ $labels.instance }}"
          runbook: "pushctl stats shows the back end's response, and how many events are queued or were dropped"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"

  - name: pushfleet-fleet
    rules:
      - alert: PushfleetClockSkew
        expr: abs(pushd_time_seconds - timestamp(pushd_time_seconds)) > 5
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "the clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}"
          runbook: "pushctl status shows the offset; check NTP on the node, and on Prometheus if all nodes are affected"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetSettingsDiffer
        expr: count by (job, group) (count_values by (job, group) ("hash", pushd_settings_hash)) > 1
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "the nodes run with {{ $value }} different sets of start settings"
          runbook: "pushctl status -o wide lists the settings and the nodes"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"
      - alert: PushfleetMixedVersions
        expr: count by (job, group) (count by (job, group, version) (pushd_build_info)) > 1
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "the nodes run {{ $value }} different versions"
          runbook: "pushctl status shows the versions; pushctl upgrade --all finishes the upgrade"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"

  - name: pushfleet-queues
    rules:
      - alert: PushfleetOldestMessage
        # The metric omits silent clients.
        expr: pushd_queued_oldest_seconds > 10
        for: 30s
        labels: {severity: ticket}
        annotations:
          summary: "a message has waited {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          runbook: "pushctl top --by wait lists the connections; pushctl conn ID shows the cause"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"
      - alert: PushfleetWait
        expr: >
          pushd_queued_oldest_seconds > 5
          and on (job, group, instance) pushd_queued_messages / ignoring (window) clamp_min(pushd_delivered_rate{window="10s"}, 1) > 5
          and on (job, group, instance) pushd_queued_messages > 1000
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "messages on {{ $labels.instance }} wait up to {{ $value | humanizeDuration }}"
          runbook: "pushctl top --by wait lists the slowest connections; pushctl rec at TIME shows the machine's state at that time"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"
      - alert: PushfleetNeverDrains
        expr: >
          sum by (job, group, instance) (deriv(pushd_queued_level_messages{window="10s"}[5m])) > 1
          and on (job, group, instance) min_over_time(pushd_queued_messages[5m]) > 1000
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "the queues of {{ $labels.instance }} grow by {{ $value | humanize }} messages per second and do not drain"
          runbook: "pushctl top --by drain lists the growing queues; pushctl knob explain queue.messages_max shows their limit"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"
      - alert: PushfleetTimeToCap
        expr: >
          (pushd_memory_message_max_bytes - pushd_memory_message_bytes) / (deriv(pushd_memory_message_bytes[3m]) > 0) < 300
          and pushd_memory_message_bytes > 0.1 * pushd_memory_message_max_bytes
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} will run out of message memory in {{ $value | humanizeDuration }}"
          runbook: "pushctl top --by bytes lists the largest queues; pushctl knob set memory.message_bytes_max raises the limit"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"
      - alert: PushfleetManyNearTheirLimit
        expr: >
          pushd_queued_over_soft_connections > on (job, group, instance) (0.05 * sum by (job, group, instance) (pushd_connections))
          and on (job, group, instance) pushd_queued_over_soft_connections > 20
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} connections of {{ $labels.instance }} (more than 5 %) are above the soft limit of their queue"
          runbook: "pushctl top --by queued lists them; if they read as fast as before, check pushctl stats for bursts from the publisher"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"
      - alert: PushfleetDrops
        expr: >
          sum by (job, group, instance, reason) (rate(pushd_dropped_total{reason!~"coalesced|duplicate|gone|draining"}[1m]) or irate(pushd_dropped_total{reason!~"coalesced|duplicate|gone|draining"}[3m])) > 1
          unless on (job, group, instance, reason) (pushd_dropped_total{reason=~"overflow|ttl|disconnect|closed"} and on (job, group, instance)
          (max_over_time(pushd_queued_dropping_connections[2m]) > 0) <= on (job, group, instance) 0.05 * sum by (job, group, instance) (pushd_connections))
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} drops {{ $value | humanize }} messages per second: {{ $labels.reason }}"
          runbook: "pushctl status suggests a command for this drop reason; pushctl top --by drops lists open connections with drops; pushctl closed --reason slow lists closed connections"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"
      - alert: PushfleetSlowCloses
        expr: sum by (job, group, instance) (rate(pushd_closed_total{reason=~"slow|memory"}[1m]) or irate(pushd_closed_total{reason=~"slow|memory"}[3m])) > 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} closes {{ $value | humanize }} slow readers per second"
          runbook: "pushctl closed --reason slow shows how far behind they were"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"
      - alert: PushfleetSlowDelivery
        # 14.4 times the errors that 99.9 % in 1 s allow: a month's worth in two days.
        # Only the nodes can tell whether a few slow readers account for the late messages.
        expr: >
          1 - sum by (job, group) (rate(pushd_timely_total[1h])) / sum by (job, group) (rate(pushd_owed_total[1h])) > 14.4 * 0.001
          and
          1 - sum by (job, group) (rate(pushd_timely_total[5m])) / sum by (job, group) (rate(pushd_owed_total[5m])) > 14.4 * 0.001
          and on (job, group) max_over_time(pushd_problem{reason=~"delivery_slow|link_delays|store_delays|clients_late"}[5m])
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the messages are lost or take more than 1 s"
          runbook: "pushctl stats shows the slow node; pushctl top --by wait lists its slow connections"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"

  - name: pushfleet-machine
    rules:
      - alert: PushfleetListenOverflows
        expr: increase(pushd_listen_overflows_total[3m]) > 0
        for: 30s
        labels: {severity: ticket}
        annotations:
          summary: "a full listen queue of {{ $labels.instance }} has dropped {{ $value | humanize }} connections"
          runbook: "pushctl doctor shows whether to raise somaxconn or the backlog; pushctl knob set accept.rate_max spreads out a reconnect storm"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetStandstill
        expr: (rate(pushd_standstill_seconds_total[1m]) or irate(pushd_standstill_seconds_total[3m])) > 0.05
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is stalled for {{ $value | humanizePercentage }} of the time"
          runbook: "pushctl rec show --fields process.standstill,cpu.steal,stall.cpu shows whether the machine is overloaded; otherwise something is pausing the process"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetReconnectStorm
        # Half of all connections within a minute, and not just a few.
        expr: >
          60 * (rate(pushd_accepted_total[1m]) or irate(pushd_accepted_total[3m])) > on (job, group, instance) (0.5 * sum by (job, group, instance) (pushd_connections))
          and on (job, group, instance) (rate(pushd_accepted_total[1m]) or irate(pushd_accepted_total[3m])) > 50
        for: 30s
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} accepts {{ $value | humanize }} connections per minute"
          runbook: "pushctl closed shows why clients disconnected; pushctl knob set accept.rate_max slows their reconnects"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetGarbage
        # Marking on idle processors is not counted, so a collector that never rests shows about 10 %. A usual node has 1 %.
        expr: >
          rate(go_gc_cpu_seconds_total{job=~"pushd|keeper"}[3m]) / rate(process_cpu_seconds_total{job=~"pushd|keeper"}[3m]) > 0.06
          and rate(process_cpu_seconds_total{job=~"pushd|keeper"}[3m]) > 0.1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} spends {{ $value | humanizePercentage }} of its CPU on garbage collection"
          runbook: "pushctl pprof heap shows the allocations; pushctl knob set gc.percent trades memory for CPU"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
      - alert: PushfleetSchedulerLatency
        expr: histogram_quantile(0.99, sum by (job, group, instance, le) (rate(go_sched_latencies_seconds_bucket{job="pushd"}[5m]))) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "goroutines of {{ $labels.instance }} wait up to {{ $value | humanizeDuration }} for a CPU"
          runbook: "pushctl rec show --fields cpu.runnable,stall.cpu shows whether the machine or the process is overloaded"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"

  - name: pushfleet-knobs
    rules:
      - alert: PushfleetKnobDrift
        expr: pushd_knob_drift > 0
        for: 30s
        labels: {severity: ticket}
        annotations:
          summary: "knobs on {{ $labels.instance }} that differ from the keepers' values: {{ $value }}"
          runbook: "pushctl knob drift lists the knobs and the reasons"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"
      - alert: PushfleetTokenKeysFailing
        expr: pushd_token_keys_failing > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot load new token signing keys and is using the old keys"
          runbook: "pushctl stats shows the error"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#certificates-and-keys"
      - alert: PushfleetCertificateEnds
        expr: pushd_tls_certificate_expires_timestamp_seconds - time() < 14 * 86400 unless pushd_tls_certificate_last_quarter_timestamp_seconds > time()
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "a TLS certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook: "pushctl stats shows the date; replace the files of --tls-cert and --tls-key, and the node reloads them"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#certificates-and-keys"
      - alert: PushfleetCertificateRefused
        expr: pushd_tls_files_failing > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot load its new certificates and is using the old certificates"
          runbook: "pushctl stats shows the error"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#certificates-and-keys"
      - alert: PushfleetNodeNacked
        expr: max by (job, group) (keeper_nodes{state="nacked"}) > 0
        for: 30s
        labels: {severity: ticket}
        annotations:
          summary: "nodes that rejected a knob value: {{ $value }}"
          runbook: "pushctl nodes -o wide shows their reasons; pushctl knob rollback undoes the change"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"
      - alert: PushfleetKeeperLost
        expr: pushd_keeper_connected == 0 and pushd_knob_fleet_revision > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has no session with the keepers and is using its last known knobs"
          runbook: "pushctl keeper status shows the keepers; changes will not reach this node until it reconnects"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#keepers"
      - alert: PushfleetCanaryForgotten
        expr: max by (job, group) (keeper_rollout_oldest_seconds) > 3600 or max by (job, group) (keeper_rollout_overdue_seconds) > 120
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "a rollout has been unfinished for {{ $value | humanizeDuration }}"
          runbook: "pushctl knob rollout status shows it; pushctl knob rollout advance or abort ends it"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"
      - alert: PushfleetNodeValueForgotten
        expr: max by (job, group) (keeper_node_value_oldest_seconds) > 86400
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "a knob override for a single node has no deadline and is {{ $value | humanizeDuration }} old"
          runbook: "pushctl knob list shows values by scope; pushctl knob unset NAME --on node=NODE removes the override"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"

  - name: pushfleet-tees
    rules:
      - alert: PushfleetTapDropping
        expr: sum by (job, group, instance) (rate(pushd_tap_dropped_total[1m]) or irate(pushd_tap_dropped_total[3m])) > 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "the tee of {{ $labels.instance }} is dropping {{ $value | humanize }} records per second"
          runbook: "pushctl tee status shows the reason and the reader; its results are unreliable, so use a smaller sample or stop it"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"
      - alert: PushfleetTeeForgotten
        expr: time() - pushd_tap_started_timestamp_seconds > 3600 and on (job, group, instance) pushd_tap_active == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has been mirrored for {{ $value | humanizeDuration }}"
          runbook: "pushctl tee status shows the reader; pushctl tee stop ends the tee"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"
      - alert: PushfleetShadowForgotten
        # Nobody is on it, so no experiment runs that could still put them back.
        expr: >
          pushd_knob_changed > 0 and on (job, group, instance) pushd_shadow == 1
          and on (job, group, instance) sum by (job, group, instance) (pushd_connections) == 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "knobs left changed on the idle shadow {{ $labels.instance }}: {{ $value }}"
          runbook: "pushctl tee stop restores the knobs of an interrupted experiment; pushctl knob history NAME shows who set a knob"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"

  - name: pushfleet-keepers
    rules:
      - alert: PushfleetNoLeader
        expr: keeper_has_leader == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "the keeper on {{ $labels.instance }} has no leader, so knobs cannot be changed"
          runbook: "pushctl keeper status shows the missing members; use keeper recover only if a majority is permanently lost"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#keepers"
      - alert: PushfleetKeeperDown
        expr: up{job="keeper"} == 0 or max by (job, group) (keeper_members{state="failing"}) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "a keeper is down{{ with $labels.instance }}: {{ . }}{{ end }}"
          runbook: "pushctl keeper status shows which keeper; another failure may break the quorum"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#keepers"
      - alert: PushfleetElections
        expr: sum by (job, group) (increase(keeper_elections_total{job="keeper"}[10m])) > 3
        labels: {severity: ticket}
        annotations:
          summary: "the keepers have elected {{ $value | humanize }} leaders in 10 min"
          runbook: "pushctl keeper status shows the current leader; the usual causes are slow disks and packet loss"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#keepers"
      - alert: PushfleetKeeperDisk
        expr: keeper_disk_waiting == 1 or increase(keeper_log_append_failures_total[5m]) > 0 or keeper_disk_free_bytes < 268435456
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "the keeper on {{ $labels.instance }} cannot write to its disk, or the disk is nearly full"
          runbook: "pushctl keeper status shows the disk; free space in the state directory, and the keeper resumes by itself"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#keepers"
      - alert: PushfleetSecondFleet
        expr: keeper_second_fleet == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "the keeper on {{ $labels.instance }} sees a second fleet after a restore"
          runbook: "pushctl status names the other hosts; stop one of the two fleets"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#keepers"
      - alert: PushfleetRenewalFailing
        expr: keeper_acme_failing == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "the keeper on {{ $labels.instance }} cannot obtain the certificate for clients"
          runbook: "pushctl status shows the error; correct it, and run pushctl rotate certificate"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#keepers"
      - alert: PushfleetGatewayTokenEnds
        expr: max by (job, group) (keeper_gateway_token_expires_timestamp_seconds) - time() < 14 * 86400
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "no join token for gateways works, or the last one expires within 14 days"
          runbook: "pushctl invite --gateway prints a new token; put it into your launch template"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#keepers"
      - alert: PushfleetKeeperDiskSlow
        expr: (rate(keeper_log_append_seconds_total[2m]) or irate(keeper_log_append_seconds_total[3m])) / ((rate(keeper_log_appends_total[2m]) or irate(keeper_log_appends_total[3m])) > 0) > 0.1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "one write to the keeper's log takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          runbook: "pushctl keeper transfer moves the leadership to another keeper; choose one with a faster disk"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#keepers"
      - alert: PushfleetSnapshotsFail
        # One is due after 8192 entries.
        expr: keeper_log_index - keeper_snapshot_index > 50000
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "the keeper on {{ $labels.instance }} has {{ $value }} log entries since its last snapshot"
          runbook: "pushctl keeper snapshot takes a snapshot now, or shows why it fails"
          runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#keepers"
