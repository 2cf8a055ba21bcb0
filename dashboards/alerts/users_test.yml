rule_files: [pushfleet.yml]
evaluation_interval: 15s
tests:
  - name: PushfleetUsersAffected fires
    interval: 15s
    input_series:
      - {series: 'pushd_impact_ratio{job="pushd",instance="a",application="shop"}', values: "0.6x8"}
      - {series: 'pushd_impact_ratio{job="pushd",instance="b",application="shop"}', values: "0.6x8"}
    alert_rule_test:
      - eval_time: 90s
        alertname: PushfleetUsersAffected
        exp_alerts:
          - exp_labels: {severity: page, job: pushd, application: shop}
            exp_annotations:
              summary: "up to 60% of the users or messages of shop are not served"
              cause: ""
              runbook: "pushctl status says how they are affected, since when, and the likely cause"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#users-are-affected"
  - name: PushfleetUsersAffected fires until its incident ends, and has the cause
    interval: 15s
    input_series:
      - {series: 'pushd_impact_ratio{job="pushd",instance="a",application="shop"}', values: "0.26 0.24x8 stale"}
      - {series: 'pushd_impact_peak_ratio{job="pushd",instance="a",application="shop"}', values: "0.26x9 stale"}
      - {series: 'pushd_impact_cause{job="pushd",instance="a",application="shop",cause="messages wait"}', values: "1x9"}
      - {series: 'pushd_impact_cause{job="pushd",instance="b",application="shop",cause="b: cpu throttled"}', values: "2x9"}
    alert_rule_test:
      - eval_time: 90s
        alertname: PushfleetUsersAffected
        exp_alerts:
          - exp_labels: {severity: page, job: pushd, application: shop}
            exp_annotations:
              summary: "up to 26% of the users or messages of shop are not served"
              cause: "b: cpu throttled"
              runbook: "pushctl status says how they are affected, since when, and the likely cause"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#users-are-affected"
      - {eval_time: 90s, alertname: PushfleetSomeUsersAffected, exp_alerts: []}
      - {eval_time: 3m, alertname: PushfleetUsersAffected, exp_alerts: []}
  - name: PushfleetUsersAffected is silent
    interval: 15s
    input_series:
      - {series: 'pushd_impact_ratio{job="pushd",instance="a",application="shop"}', values: "0.24x8"}
      - {series: 'pushd_impact_ratio{job="pushd",instance="b",application="shop"}', values: "0.24x8"}
    alert_rule_test:
      - {eval_time: 90s, alertname: PushfleetUsersAffected, exp_alerts: []}
  - name: PushfleetSomeUsersAffected fires
    interval: 15s
    input_series:
      - {series: 'pushd_impact_ratio{job="pushd",instance="a",application="shop"}', values: "0.1x8"}
      - {series: 'pushd_impact_ratio{job="pushd",instance="b",application="shop"}', values: "0.1x8"}
    alert_rule_test:
      - eval_time: 90s
        alertname: PushfleetSomeUsersAffected
        exp_alerts:
          - exp_labels: {severity: ticket, job: pushd, application: shop}
            exp_annotations:
              summary: "up to 10% of the users or messages of shop are not served"
              cause: ""
              runbook: "pushctl status says how they are affected, since when, and the likely cause"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#users-are-affected"
  - name: PushfleetSomeUsersAffected is silent
    interval: 15s
    input_series:
      - {series: 'pushd_impact_ratio{job="pushd",instance="a",application="shop"}', values: "0.25x8"}
      - {series: 'pushd_impact_ratio{job="pushd",instance="b",application="shop"}', values: "0.25x8"}
    alert_rule_test:
      - {eval_time: 90s, alertname: PushfleetSomeUsersAffected, exp_alerts: []}
  - name: PushfleetUsersStillAffected fires
    interval: 15s
    input_series:
      - {series: 'pushd_impact_ratio{job="pushd",instance="a",application="shop"}', values: "0.05x20"}
    alert_rule_test:
      - eval_time: 4m
        alertname: PushfleetUsersStillAffected
        exp_alerts:
          - exp_labels: {severity: page, job: pushd, application: shop}
            exp_annotations:
              summary: "up to 5% of the users or messages of shop are not served"
              cause: ""
              runbook: "pushctl status says how they are affected, since when, and the likely cause"
              runbook_url: "https://github.com/pushfleet/pushfleet/blob/main/docs/runbook.md#users-are-affected"
  - name: PushfleetUsersStillAffected is silent
    interval: 15s
    input_series:
      - {series: 'pushd_impact_ratio{job="pushd",instance="a",application="shop"}', values: "0.04x20"}
      - {series: 'pushd_impact_ratio{job="pushd",instance="a",application="chat"}', values: "_x8 0.2x12"}
    alert_rule_test:
      - {eval_time: 4m, alertname: PushfleetUsersStillAffected, exp_alerts: []}
