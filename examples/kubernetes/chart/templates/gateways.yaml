{{- if include "pushfleet.hasGateways" . }}
{{- $part := list . "pushd" }}
{{- $own := .Values.gateways }}
{{- $values := deepCopy .Values.pushd }}
{{- range $key := list "cpu" "memoryMiB" "nodeSelector" "tolerations" }}
{{- if not (kindIs "invalid" (index $own $key)) }}{{ $_ := index $own $key | set $values $key }}{{ end }}
{{- end }}
{{- $scaling := merge dict ($own.autoscaling | default dict) (dict "minReplicas" 1 "maxReplicas" 10 "cpuPercent" 60 "memoryPercent" 70) }}
{{- $name := print .Release.Name "-gateway" }}
{{- $selector := include "pushfleet.selector" $part | fromYaml | merge (dict "pushfleet/role" "gateway") }}
{{- $replicas := include "pushfleet.gatewayReplicas" . }}
{{- /* Without this annotation, an emptyDir keeps the Cluster Autoscaler from removing the pod's machine. */}}
{{- $evictable := dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "run,state" }}
# The pods also have the labels of the other nodes, so the same Services and NetworkPolicies cover them.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "pushfleet.metadata" (list . "gateway") | nindent 2 }}
  annotations: {pushfleet/replicas: {{ empty $replicas | ternary "unmanaged" "managed" }}}
spec:
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  # A rollout does not count the pods that are still stopping, so this time has to cover a stop.
  minReadySeconds: {{ include "pushfleet.stopDelay" . | add 15 | max $own.minReadySeconds }}
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  selector: {matchLabels: {{ toJson $selector }}}
  template:
    metadata: {{- include "pushfleet.podMetadata" $part | fromYaml | merge (dict "labels" (deepCopy $selector) "annotations" $evictable) | toYaml | nindent 6 }}
    spec:
      {{- include "pushfleet.podBasics" (list (dict "Values" (dict "image" .Values.image "pushd" $values)) "pushd") | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ $values.terminationGracePeriodSeconds }}
      topologySpreadConstraints:
        {{- range $key, $rule := dict "topology.kubernetes.io/zone" .Values.spread.zones "kubernetes.io/hostname" .Values.spread.hosts }}
        - {maxSkew: 1, topologyKey: {{ $key }}, whenUnsatisfiable: {{ $rule }}, labelSelector: {matchLabels: {{ toJson $selector }}}}
        {{- end }}
      {{- include "pushfleet.node" (list . $values true) | nindent 6 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "pushfleet.metadata" (list . "gateway") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ toJson $selector }}}
{{- if $scaling.enabled }}
{{- if gt (int $scaling.minReplicas) (int $scaling.maxReplicas) }}{{ fail "gateways.autoscaling.minReplicas is above maxReplicas: raise maxReplicas" }}{{ end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "pushfleet.metadata" (list . "gateway") | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ $scaling.minReplicas }}
  maxReplicas: {{ $scaling.maxReplicas }}
  metrics:
    {{- range $resource, $percent := dict "cpu" $scaling.cpuPercent "memory" $scaling.memoryPercent }}
    - {type: Resource, resource: {name: {{ $resource }}, target: {type: Utilization, averageUtilization: {{ $percent }}}}}
    {{- end }}
  behavior:
    scaleDown: {policies: [{type: Pods, value: 1, periodSeconds: 60}]} # the clients of each pod must log in again
{{- end }}
{{- end }}
