rule_files: [pushfleet.yml]
evaluation_interval: 10s
tests:
  - name: PushfleetLinkSilent fires
    interval: 10s
    input_series:
      - {series: 'pushd_links_silent{job="pushd", instance="gw-1:7401"}', values: '0x6 1x60'}
    alert_rule_test:
      - alertname: PushfleetLinkSilent
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: pushd, instance: "gw-1:7401"}
            exp_annotations:
              summary: "gw-1:7401 cannot reach another node, so that node's users miss its messages"
              runbook: "pushctl stats shows which node; check that it is running and that its port 7405 is reachable"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"
  - name: PushfleetLinkSilent is silent
    interval: 10s
    input_series:
      - {series: 'pushd_links_silent{job="pushd", instance="gw-1:7401"}', values: '0x24 1x3 0x60'}
    alert_rule_test:
      - alertname: PushfleetLinkSilent
        eval_time: 5m
        exp_alerts: []
  - name: PushfleetInboxRefuses fires
    interval: 10s
    input_series:
      - {series: 'pushd_inbox_refused_total{job="pushd", instance="gw-1:7401"}', values: '0+5x60'}
    alert_rule_test:
      - alertname: PushfleetInboxRefuses
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: pushd, instance: "gw-1:7401"}
            exp_annotations:
              summary: "gw-1:7401 cannot store messages"
              runbook: "pushctl nodes shows whether a majority of the nodes with --inbox is running; then check their disks and logs"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
  - name: PushfleetInboxRefuses is silent
    interval: 10s
    input_series:
      - {series: 'pushd_inbox_refused_total{job="pushd", instance="gw-1:7401"}', values: '0x26 90x60'}
    alert_rule_test:
      - alertname: PushfleetInboxRefuses
        eval_time: 5m
        exp_alerts: []
  - name: PushfleetInboxFull fires
    interval: 10s
    input_series:
      - {series: 'pushd_inbox_missed_total{job="pushd", instance="gw-1:7401", reason="disk"}', values: '0x20 3x40'}
    alert_rule_test:
      - alertname: PushfleetInboxFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: pushd, instance: "gw-1:7401", reason: disk}
            exp_annotations:
              summary: "the message store is full and is deleting unacknowledged messages"
              runbook: "pushctl inbox shows the largest backlogs; raise inbox.bytes_max as far as the disks allow"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
  - name: PushfleetInboxFull is silent
    interval: 10s
    input_series:
      - {series: 'pushd_inbox_missed_total{job="pushd", instance="gw-1:7401", reason="disk"}', values: '3x60'}
      - {series: 'pushd_inbox_missed_total{job="pushd", instance="gw-1:7401", reason="age"}', values: '0+5x60'}
    alert_rule_test:
      - alertname: PushfleetInboxFull
        eval_time: 5m
        exp_alerts: []
  - name: PushfleetBackEndFails fires
    interval: 10s
    input_series:
      - {series: 'pushd_events_failing{job="pushd", instance="gw-1:7401"}', values: '0x6 1x60'}
    alert_rule_test:
      - alertname: PushfleetBackEndFails
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: ticket, job: pushd, instance: "gw-1:7401"}
            exp_annotations:
              summary: "the back end is not accepting events from gw-1:7401"
              runbook: "pushctl stats shows the back end's response, and how many events are queued or were dropped"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-are-late-or-dropped"
  - name: PushfleetBackEndFails is silent
    interval: 10s
    input_series:
      - {series: 'pushd_events_failing{job="pushd", instance="gw-1:7401"}', values: '0x24 1x60'}
    alert_rule_test:
      - alertname: PushfleetBackEndFails
        eval_time: 5m
        exp_alerts: []
  - name: PushfleetStoreUnavailable fires
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="store_unavailable"}', values: '0x6 1x60'}
    alert_rule_test:
      - alertname: PushfleetStoreUnavailable
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: pushd, instance: "gw-1:7401", reason: store_unavailable}
            exp_annotations:
              summary: "gw-1:7401 cannot write or read stored messages"
              runbook: "pushctl stats shows the cause; check the nodes with --inbox, or the NATS servers, and their disks"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
  - name: PushfleetStoreUnavailable is silent
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="store_unavailable"}', values: '0x24 1x3 0x60'}
    alert_rule_test:
      - alertname: PushfleetStoreUnavailable
        eval_time: 5m
        exp_alerts: []
  - name: PushfleetStoreNeedsAttention fires
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="store_damaged"}', values: '0x6 1x60'}
    alert_rule_test:
      - alertname: PushfleetStoreNeedsAttention
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: ticket, job: pushd, instance: "gw-1:7401", reason: store_damaged}
            exp_annotations:
              summary: "the store of gw-1:7401 reports the problem store_damaged"
              runbook: "pushctl stats describes the problem and what to do"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
  - name: PushfleetStoreNeedsAttention is silent
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="store_damaged"}', values: '0x24 1x3 0x60'}
    alert_rule_test:
      - alertname: PushfleetStoreNeedsAttention
        eval_time: 5m
        exp_alerts: []
