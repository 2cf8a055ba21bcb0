# Alerts for Prometheus and vmalert. They are about time rather than counts:
# how long something waits, and when it will be full. "page" wakes somebody,
# "ticket" does not. Each says which command to begin with.
#
# The jobs are called pushd and keeper, as in ../provisioning/prometheus.yml.
groups:
  - name: pushfleet-nodes
    rules:
      - alert: PushfleetNodeDown
        expr: up{job="pushd"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} does not answer its scrapes"
          runbook: "pushctl nodes: do the keepers still hear it? Then journalctl -u pushd on the machine"
      - alert: PushfleetNodeDead
        expr: max by (job) (keeper_nodes{state="dead"}) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "nodes that the keepers do not hear: {{ $value }}"
          runbook: "pushctl nodes names them and since when; pushctl nodes forget NODE if one will not come back"
      - alert: PushfleetNodeNotReady
        expr: pushd_ready == 0 and pushd_draining == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} runs and takes no connections"
          runbook: "pushctl stats --node ADDR says why"
      - alert: PushfleetNodeRestarts
        expr: changes(process_start_time_seconds{job=~"pushd|keeper"}[15m]) > 2
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }} on {{ $labels.instance }} has started {{ $value }} times in 15 min"
          runbook: "pushctl knob drift: did it come back on the knobs before? Then journalctl -u {{ $labels.job }}"
      - alert: PushfleetLoopSilent
        expr: pushd_loops_silent > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "loops of {{ $labels.instance }} that do not answer, with all their connections: {{ $value }}"
          runbook: "pushctl stats names them; pushctl pprof goroutine says where they are"
      - alert: PushfleetDescriptors
        expr: pushd_fds > 0.9 * (pushd_fds_max > 0)
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has used over 90 % of its descriptors"
          runbook: "pushctl doctor says what to raise; pushctl knob set conns.max bounds it meanwhile"
      - alert: PushfleetRecorderPaused
        expr: pushd_recorder_paused == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} records nothing"
          runbook: "pushctl rec status says why; usually the disk is full"

  - name: pushfleet-neighbours
    rules:
      - alert: PushfleetLinkSilent
        expr: pushd_links_silent > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} does not reach another node, whose users get none of its messages"
          runbook: "pushctl stats names the node; if that one runs, is its port 7405 open to this one?"
      - alert: PushfleetInboxRefuses
        expr: rate(pushd_inbox_refused_total[1m]) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot store messages"
          runbook: "pushctl nodes: do those with --inbox run, two of three? Then look at their disks and logs"
      - alert: PushfleetInboxFull
        expr: increase(pushd_inbox_missed_total{reason="disk"}[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: "the store is full, and drops messages that their users have not acknowledged"
          runbook: "pushctl inbox shows for whom most wait; raise inbox.bytes_max as far as the disks allow"
      - alert: PushfleetBackEndFails
        expr: pushd_events_failing > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "the back end does not take the events of {{ $labels.instance }}"
          runbook: "pushctl stats says what it answers, and how many wait or were dropped"

  - name: pushfleet-queues
    rules:
      - alert: PushfleetOldestMessage
        # Before the node closes a client that answers nothing for three pings, 75 s.
        expr: pushd_queued_oldest_seconds > 10
        for: 30s
        labels: {severity: ticket}
        annotations:
          summary: "a message has waited {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          runbook: "pushctl top --by wait names the connections, pushctl conn ID says whose fault it is"
      - alert: PushfleetWait
        expr: >
          pushd_queued_messages / ignoring (window) clamp_min(pushd_delivered_rate{window="10s"}, 1) > 5
          and on (job, instance) pushd_queued_messages > 1000
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "what is sent now on {{ $labels.instance }} waits {{ $value | humanizeDuration }}"
          runbook: "pushctl top --by wait; pushctl rec at TIME shows the machine at that moment"
      - alert: PushfleetNeverDrains
        expr: >
          sum by (job, instance) (deriv(pushd_queued_level_messages{window="10s"}[5m])) > 1
          and on (job, instance) min_over_time(pushd_queued_messages[5m]) > 1000
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "the queues of {{ $labels.instance }} grow by {{ $value | humanize }} messages a second and do not drain"
          runbook: "pushctl top --by drain names who grows; pushctl knob explain queue.messages_max says where it ends"
      - alert: PushfleetTimeToCap
        expr: >
          (pushd_memory_message_max_bytes - pushd_memory_message_bytes) / (deriv(pushd_memory_message_bytes[2m]) > 0) < 300
          and pushd_memory_message_bytes > 0.1 * pushd_memory_message_max_bytes
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "the messages of {{ $labels.instance }} take all their memory in {{ $value | humanizeDuration }}"
          runbook: "pushctl top --by bytes names who holds it; pushctl knob set memory.message_bytes_max raises it"
      - alert: PushfleetManyNearTheirLimit
        expr: >
          pushd_queued_over_soft_connections > on (job, instance) (0.05 * sum by (job, instance) (pushd_connections))
          and on (job, instance) pushd_queued_over_soft_connections > 20
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} connections of {{ $labels.instance }}, over 5 %, are above the soft limit of their queue"
          runbook: "pushctl top --by queued; if they read as fast as ever, the publisher bursts: pushctl stats"
      - alert: PushfleetDrops
        expr: >
          sum by (job, instance, reason) (rate(pushd_dropped_total{reason!~"coalesced|duplicate|gone|draining"}[1m])) > 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} drops {{ $value | humanize }} messages a second: {{ $labels.reason }}"
          runbook: "pushctl top --by drops names the connections; pushctl closed --reason slow those that are gone"
      - alert: PushfleetSlowCloses
        expr: sum by (job, instance) (rate(pushd_closed_total{reason=~"slow|memory"}[1m])) > 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} closes {{ $value | humanize }} slow readers a second"
          runbook: "pushctl closed --reason slow says how far they were behind"
      - alert: PushfleetSlowDelivery
        # Prometheus 3 stores the bound 1 as 1.0.
        # 14.4 times the errors that 99.9 % in 1 s allow: a month's worth in two days.
        expr: >
          1 - sum by (job) (rate(pushd_deliver_latency_seconds_bucket{le=~"1|1.0"}[1h]))
              / sum by (job) (rate(pushd_deliver_latency_seconds_count[1h])) > 14.4 * 0.001
          and
          1 - sum by (job) (rate(pushd_deliver_latency_seconds_bucket{le=~"1|1.0"}[5m]))
              / sum by (job) (rate(pushd_deliver_latency_seconds_count[5m])) > 14.4 * 0.001
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the messages take more than 1 s"
          runbook: "pushctl stats shows which node; pushctl top --by wait who waits there"

  - name: pushfleet-machine
    rules:
      - alert: PushfleetListenOverflows
        expr: increase(pushd_listen_overflows_total[2m]) > 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "a full listen queue of {{ $labels.instance }} has lost {{ $value | humanize }} connections"
          runbook: "pushctl doctor says which of somaxconn and backlog to raise; pushctl knob set accept.rate_max spreads a storm"
      - alert: PushfleetStandstill
        expr: rate(pushd_standstill_seconds_total[1m]) > 0.05
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} stands still for {{ $value | humanizePercentage }} of the time, with all its connections"
          runbook: "pushctl rec show --fields process.standstill,cpu.steal,stall.cpu says whether the machine is full; else somebody stops the process"
      - alert: PushfleetReconnectStorm
        # Half of all connections within a minute, and not just a few.
        expr: >
          60 * rate(pushd_accepted_total[1m]) > on (job, instance) (0.5 * sum by (job, instance) (pushd_connections))
          and on (job, instance) rate(pushd_accepted_total[1m]) > 50
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} accepts {{ $value | humanize }} connections a minute"
          runbook: "pushctl closed says why they went; pushctl knob set accept.rate_max spreads their return"
      - alert: PushfleetGarbage
        expr: >
          rate(go_gc_cpu_seconds_total{job=~"pushd|keeper"}[2m]) / rate(process_cpu_seconds_total{job=~"pushd|keeper"}[2m]) > 0.25
          and rate(process_cpu_seconds_total{job=~"pushd|keeper"}[2m]) > 0.1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} spends {{ $value | humanizePercentage }} of its CPU on garbage"
          runbook: "pushctl pprof heap says who allocates; pushctl knob set gc.percent trades memory for CPU"
      - alert: PushfleetSchedulerLatency
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(go_sched_latencies_seconds_bucket{job="pushd"}[5m]))) > 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "goroutines of {{ $labels.instance }} wait up to {{ $value | humanizeDuration }} for a processor"
          runbook: "pushctl rec show --fields cpu.runnable,stall.cpu says whether the machine or the process is full"

  - name: pushfleet-knobs
    rules:
      - alert: PushfleetKnobDrift
        expr: pushd_knob_drift > 0
        for: 30s
        labels: {severity: ticket}
        annotations:
          summary: "knobs of {{ $labels.instance }} that are not what the keepers want: {{ $value }}"
          runbook: "pushctl knob drift says which and why"
      - alert: PushfleetTokenKeysFailing
        expr: pushd_token_keys_failing > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot read new keys of tokens and goes on with the old ones"
          runbook: "pushctl stats says what is wrong with them"
      - alert: PushfleetCertificateEnds
        expr: pushd_tls_certificate_expires_timestamp_seconds - time() < 14 * 86400
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "a certificate that {{ $labels.instance }} shows to clients ends in {{ $value | humanizeDuration }}"
          runbook: "pushctl stats says when; write the new one to the files of --tls-cert and --tls-key, which are read again"
      - alert: PushfleetCertificateRefused
        expr: pushd_tls_files_failing > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot use its new certificates and goes on with the old ones"
          runbook: "pushctl stats says what is wrong with them"
      - alert: PushfleetNodeNacked
        expr: max by (job) (keeper_nodes{state="nacked"}) > 0
        for: 30s
        labels: {severity: ticket}
        annotations:
          summary: "nodes that refuse a value: {{ $value }}"
          runbook: "pushctl nodes -o wide gives their reasons; pushctl knob rollback goes back"
      - alert: PushfleetKeeperLost
        expr: pushd_keeper_connected == 0 and pushd_knob_fleet_revision > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has no session with the keepers; it keeps the knobs that it has"
          runbook: "pushctl keeper status; a change will not reach this node until it is back"
      - alert: PushfleetCanaryForgotten
        expr: max by (job) (keeper_rollout_oldest_seconds) > 3600 or max by (job) (keeper_rollout_overdue_seconds) > 120
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "a rollout is on its way since {{ $value | humanizeDuration }}"
          runbook: "pushctl knob rollout status shows it; pushctl knob rollout advance or abort ends it"
      - alert: PushfleetNodeValueForgotten
        expr: max by (job) (keeper_node_value_oldest_seconds) > 86400
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "a value for one node only, without a deadline, is {{ $value | humanizeDuration }} old"
          runbook: "pushctl knob list shows values by scope; pushctl knob unset NAME --on node=NODE takes one back"

  - name: pushfleet-tees
    rules:
      - alert: PushfleetTapDropping
        expr: sum by (job, instance) (rate(pushd_tap_dropped_total[1m])) > 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "the tee of {{ $labels.instance }} does not get {{ $value | humanize }} records a second"
          runbook: "pushctl tee status says why and who reads; ask for a smaller sample, or stop it: what it measures is in doubt"
      - alert: PushfleetTeeForgotten
        expr: time() - pushd_tap_started_timestamp_seconds > 3600 and on (job, instance) pushd_tap_active == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is mirrored since {{ $value | humanizeDuration }}"
          runbook: "pushctl tee status says for whom; pushctl tee stop ends it"
      - alert: PushfleetShadowForgotten
        # Nobody is on it, so no experiment runs that could still put them back.
        expr: >
          pushd_knob_changed > 0 and on (job, instance) pushd_shadow == 1
          and on (job, instance) sum by (job, instance) (pushd_connections) == 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "the shadow {{ $labels.instance }} was left with knobs that are not as at its start: {{ $value }}"
          runbook: "pushctl tee stop puts back what an experiment that was cut off has left; pushctl knob history NAME says who set it"

  - name: pushfleet-keepers
    rules:
      - alert: PushfleetNoLeader
        expr: keeper_has_leader == 0
        for: 5s
        labels: {severity: page}
        annotations:
          summary: "the keeper on {{ $labels.instance }} knows no leader: no knob can be set"
          runbook: "pushctl keeper status shows who is missing; keeper recover brings a lost majority back"
      - alert: PushfleetKeeperDown
        expr: up{job="keeper"} == 0 or max by (job) (keeper_members{state="failing"}) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "a keeper is down{{ with $labels.instance }}: {{ . }}{{ end }}"
          runbook: "pushctl keeper status names it; one more and the majority may be lost"
      - alert: PushfleetElections
        expr: sum by (job) (increase(keeper_elections_total{job="keeper"}[10m])) > 3
        labels: {severity: ticket}
        annotations:
          summary: "the keepers have elected {{ $value | humanize }} leaders in 10 min"
          runbook: "pushctl keeper status; slow disks and lost packets are the usual reasons"
      - alert: PushfleetKeeperDisk
        expr: keeper_disk_waiting == 1 or increase(keeper_log_append_failures_total[5m]) > 0 or keeper_disk_free_bytes < 268435456
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "the keeper on {{ $labels.instance }} cannot write, or soon will not"
          runbook: "pushctl keeper status; make room in its state directory, it goes on by itself"
      - alert: PushfleetKeeperDiskSlow
        expr: rate(keeper_log_append_seconds_total[2m]) / (rate(keeper_log_appends_total[2m]) > 0) > 0.1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "one write to the keeper's log takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          runbook: "pushctl keeper transfer gives the leadership to a member with a better disk"
      - alert: PushfleetSnapshotsFail
        # One is due after 8192 entries.
        expr: keeper_log_index - keeper_snapshot_index > 50000
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "the keeper on {{ $labels.instance }} has {{ $value }} entries beyond its last snapshot"
          runbook: "pushctl keeper snapshot tries one now and says why it fails"
