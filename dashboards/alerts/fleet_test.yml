rule_files: [pushfleet.yml]
evaluation_interval: 10s
tests:
  - name: PushfleetNodeProblem fires
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="handshake_backlog"}', values: '1x60'}
    alert_rule_test:
      - alertname: PushfleetNodeProblem
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: pushd, instance: "gw-1:7401", reason: handshake_backlog}
            exp_annotations:
              summary: "gw-1:7401 reports the problem handshake_backlog"
              runbook: "pushctl status describes the problem and suggests the next command"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
  - name: PushfleetNodeProblem is silent
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="link_slow"}', values: '1x60'}
    alert_rule_test:
      - alertname: PushfleetNodeProblem
        eval_time: 5m
        exp_alerts: []
  - name: PushfleetNodeWarning fires
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="link_slow"}', values: '1x60'}
    alert_rule_test:
      - alertname: PushfleetNodeWarning
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: ticket, job: pushd, instance: "gw-1:7401", reason: link_slow}
            exp_annotations:
              summary: "gw-1:7401 reports the problem link_slow"
              runbook: "pushctl status describes the problem and suggests the next command"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
  - name: PushfleetNodeWarning is silent
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="link_slow"}', values: '_x24 1x60'}
    alert_rule_test:
      - alertname: PushfleetNodeWarning
        eval_time: 5m
        exp_alerts: []
  - name: PushfleetClockSkew fires
    interval: 10s
    input_series:
      - {series: 'pushd_time_seconds{job="pushd", instance="gw-1:7401"}', values: '120+10x60'}
    alert_rule_test:
      - alertname: PushfleetClockSkew
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: ticket, job: pushd, instance: "gw-1:7401"}
            exp_annotations:
              summary: "the clock of gw-1:7401 is off by 2m 0s"
              runbook: "pushctl status shows the offset; check NTP on the node, and on Prometheus if all nodes are affected"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
  - name: PushfleetClockSkew is silent
    interval: 10s
    input_series:
      - {series: 'pushd_time_seconds{job="pushd", instance="gw-1:7401"}', values: '4+10x60'}
    alert_rule_test:
      - alertname: PushfleetClockSkew
        eval_time: 5m
        exp_alerts: []
  - name: PushfleetSettingsDiffer fires
    interval: 10s
    input_series:
      - {series: 'pushd_settings_hash{job="pushd", instance="gw-1:7401"}', values: '7x220'}
      - {series: 'pushd_settings_hash{job="pushd", instance="gw-2:7401"}', values: '8x220'}
    alert_rule_test:
      - alertname: PushfleetSettingsDiffer
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: ticket, job: pushd}
            exp_annotations:
              summary: "the nodes run with 2 different sets of start settings"
              runbook: "pushctl status -o wide lists the settings and the nodes"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"
  - name: PushfleetSettingsDiffer is silent
    interval: 10s
    input_series:
      - {series: 'pushd_settings_hash{job="pushd", instance="gw-1:7401"}', values: '7x220'}
      - {series: 'pushd_settings_hash{job="pushd", instance="gw-2:7401"}', values: '8x100 7x120'}
      - {series: 'pushd_settings_hash{job="pushd", group="other", instance="gw-3:7401"}', values: '9x220'}
    alert_rule_test:
      - alertname: PushfleetSettingsDiffer
        eval_time: 35m
        exp_alerts: []
  - name: PushfleetMixedVersions fires
    interval: 10s
    input_series:
      - {series: 'pushd_build_info{job="pushd", instance="gw-1:7401", version="0.2.0"}', values: '1x220'}
      - {series: 'pushd_build_info{job="pushd", instance="gw-2:7401", version="0.3.0"}', values: '1x220'}
    alert_rule_test:
      - alertname: PushfleetMixedVersions
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: ticket, job: pushd}
            exp_annotations:
              summary: "the nodes run 2 different versions"
              runbook: "pushctl status shows the versions; pushctl upgrade --all finishes the upgrade"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#knobs-and-experiments"
  - name: PushfleetMixedVersions is silent
    interval: 10s
    input_series:
      - {series: 'pushd_build_info{job="pushd", instance="gw-1:7401", version="0.3.0"}', values: '1x220'}
      - {series: 'pushd_build_info{job="pushd", instance="gw-2:7401", version="0.3.0"}', values: '1x220'}
    alert_rule_test:
      - alertname: PushfleetMixedVersions
        eval_time: 35m
        exp_alerts: []
  - name: PushfleetStoreNoSpareReplica fires
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="store_degraded"}', values: '1x60'}
      - {series: 'pushd_problem{job="pushd", instance="gw-2:7401", reason="store_degraded"}', values: '1x60'}
    alert_rule_test:
      - alertname: PushfleetStoreNoSpareReplica
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: pushd}
            exp_annotations:
              summary: "a replica of the message store is not in sync, so one more failure stops the store"
              runbook: "pushctl store shows which replica; check its node, its disk and port 7406"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
  - name: PushfleetStoreNoSpareReplica is silent
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="store_degraded"}', values: '_x24 1x60'}
    alert_rule_test:
      - alertname: PushfleetStoreNoSpareReplica
        eval_time: 5m
        exp_alerts: []
  - name: PushfleetStoreDiskFull fires
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="store_disk_failed"}', values: '1x60'}
    alert_rule_test:
      - alertname: PushfleetStoreDiskFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: pushd, instance: "gw-1:7401", reason: store_disk_failed}
            exp_annotations:
              summary: "the store replica on gw-1:7401 cannot write to its disk"
              runbook: "pushctl store shows the free space; the replica resumes by itself once 32 MiB are free"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#messages-cannot-be-stored"
  - name: PushfleetStoreDiskFull is silent
    interval: 10s
    input_series:
      - {series: 'pushd_problem{job="pushd", instance="gw-1:7401", reason="store_disk_low"}', values: '1x60'}
    alert_rule_test:
      - alertname: PushfleetStoreDiskFull
        eval_time: 5m
        exp_alerts: []
  - name: PushfleetAllDrained fires
    interval: 10s
    input_series:
      - {series: 'pushd_draining{job="pushd", instance="gw-1:7401"}', values: '1x200'}
      - {series: 'pushd_draining{job="pushd", instance="gw-2:7401"}', values: '1x200'}
    alert_rule_test:
      - alertname: PushfleetAllDrained
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: pushd}
            exp_annotations:
              summary: "every node is draining or drained, so clients cannot connect"
              runbook: "pushctl undrain lets a node accept clients again"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
  - name: PushfleetAllDrained is silent
    interval: 10s
    input_series:
      - {series: 'pushd_draining{job="pushd", instance="gw-1:7401"}', values: '1x200'}
      - {series: 'pushd_draining{job="pushd", instance="gw-2:7401"}', values: '0x200'}
    alert_rule_test:
      - alertname: PushfleetAllDrained
        eval_time: 20m
        exp_alerts: []
  - name: PushfleetConnectionsFalling fires
    interval: 10s
    input_series:
      - {series: 'pushd_connections{job="pushd", instance="gw-1:7401", proto="ws"}', values: '100x107 10x90'}
    alert_rule_test:
      - alertname: PushfleetConnectionsFalling
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: pushd}
            exp_annotations:
              summary: "the fleet has lost half of its connections within 3 minutes"
              runbook: "pushctl closed shows why they ended; then test the public address with pushctl check URL"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
  - name: PushfleetConnectionsFalling is silent
    interval: 10s
    input_series:
      - {series: 'pushd_connections{job="pushd", instance="gw-1:7401", proto="ws"}', values: '100x107 10x90'}
      - {series: 'pushd_connections{job="pushd", instance="gw-2:7401", proto="ws"}', values: '100x107 190x90'}
    alert_rule_test:
      - alertname: PushfleetConnectionsFalling
        eval_time: 20m
        exp_alerts: []
  - name: PushfleetPublisherStopped fires
    interval: 10s
    input_series:
      - {series: 'pushd_api_messages_total{job="pushd", instance="gw-1:7401", token="billing"}', values: '0+100x96 9600x90'}
    alert_rule_test:
      - alertname: PushfleetPublisherStopped
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, job: pushd, token: billing}
            exp_annotations:
              summary: "the steady publisher with the token billing has stopped"
              runbook: "pushctl top tokens shows whether another token has taken over; otherwise check that back end"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#a-node-is-down-or-overloaded"
  - name: PushfleetPublisherStopped is silent
    interval: 10s
    input_series:
      - {series: 'pushd_api_messages_total{job="pushd", instance="gw-1:7401", token="billing"}', values: '0+100x96 9600x90'}
      - {series: 'pushd_api_messages_total{job="pushd", instance="gw-2:7401", token="billing"}', values: '0x96 100+100x90'}
    alert_rule_test:
      - alertname: PushfleetPublisherStopped
        eval_time: 20m
        exp_alerts: []
