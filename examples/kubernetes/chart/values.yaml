image:
  repository: "" # required: the registry path to which you pushed "make image"
  tag: "" # the default is the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

pushd:
  replicas: null # null: 3 on install; upgrades then keep the count set with kubectl scale
  cpu: "1" # the request; there is no CPU limit
  # Request and limit. A quarter is for queued messages, a sixteenth for the
  # store's read cache, and half is the soft limit of the Go heap.
  memoryMiB: 2048
  # 4 times inbox.bytes_max (4 GiB), plus 2 GiB. "": 18Gi on install; upgrades keep the size, which cannot change.
  # With secrets.create: false, Helm may not see the cluster, and "" stays 10Gi: set 18Gi before you install.
  storage: ""
  storageClass: ""
  # Must cover store.waitSeconds or the stop delay, the knob drain.window (5 s), and 15 s to spare.
  # A gateway uses the remaining time to wait for a back end that has not accepted its events.
  terminationGracePeriodSeconds: 120
  knobs: {} # start values, such as queue.messages_max: "1024"
  extraArgs: []
  extraSecrets: [] # names of Secrets, each mounted at /etc/pushfleet/extra/NAME
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

# Further nodes without a volume or a replica of the store. They share the other values of pushd.
gateways:
  enabled: false
  replicas: null # null: 1 at first; upgrades and rollbacks then keep the count of kubectl scale. The autoscaler overrides it.
  minReadySeconds: 20 # between the stops of two gateways in a rollout; at least 15 above clients.service.stopDelaySeconds
  cpu: null # null: as for pushd, here and in the next three values
  memoryMiB: null
  nodeSelector: null # {} for none
  tolerations: null # [] for none
  autoscaling: # needs the cluster's metrics server
    enabled: false
    minReplicas: 1
    maxReplicas: 10
    cpuPercent: 60 # of the request
    memoryPercent: 70

store:
  replicas: 3 # 0, 1 or 3; the pods with the lowest numbers hold them
  waitSeconds: 90 # how long a stopping replica waits for the others to be in sync

keeper:
  replicas: null # 3 or 5; null works as for pushd
  waitSeconds: 600 # how long a stopping keeper waits while the others need it for a majority
  cpu: 100m
  memoryMiB: 512
  storage: 1Gi
  storageClass: ""
  extraArgs: []
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

backup:
  schedule: "" # such as "17 3 * * *"; needs the Secret RELEASE-backup with the key passphrase
  keep: 7
  storage: 40Gi # of the claim RELEASE-backup, which outlives the release
  storageClass: ""
  existingClaim: "" # use this claim instead, such as one on storage outside the cluster
  restoreFile: "" # a file on that claim; adds the suspended CronJob RELEASE-restore

clients:
  jwtKeys: "" # https:// URL of your key set; the default is the HS256 secret in RELEASE-clients
  jwtAudience: ""
  jwtIssuer: ""
  allowOrigins: [] # web pages that may use SSE, streams and polls
  trustedProxies: [] # CIDRs of the proxies that are trusted to report a client's address
  tlsSecret: "" # a kubernetes.io/tls Secret; opens port 7443
  service:
    type: ClusterIP
    externalTrafficPolicy: "" # a LoadBalancer gets Local, which preserves the clients' addresses; not for ClusterIP
    stopDelaySeconds: null # how long a stopping pod still accepts clients; null: 30 with Local, for the balancer to notice, else 5
    annotations: {}

secrets:
  create: true # false: you provide the four Secrets, which Argo CD and "helm template" need
  certificateDays: 365 # of new installations; renewed when a third is left

spread:
  zones: ScheduleAnyway # DoNotSchedule leaves a pod pending rather than in a crowded zone
  hosts: ScheduleAnyway

# Each list holds NetworkPolicy peers. The release's own pods are always allowed.
networkPolicy:
  enabled: true
  clientsFrom: [] # empty: from anywhere
  apiFrom: # back ends and operators
    - podSelector: {}
  metricsFrom:
    - namespaceSelector: {}
      podSelector:
        matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [prometheus, prometheus-agent, vmagent]}]

monitoring:
  serviceMonitor: null # null: if the Prometheus operator is installed
  alerts: null # a PrometheusRule; null works as above
  labels: {} # labels by which your Prometheus selects the ServiceMonitor and the PrometheusRule
  dashboards: true # ConfigMaps for Grafana's sidecar
  dashboardLabels: {grafana_dashboard: "1"}
