{{- $part := list . "pushd" }}
{{- $values := .Values.pushd }}
{{- $copies := int .Values.store.replicas }}
{{- if lt (int ($values.replicas | default 3)) $copies }}{{ fail "pushd.replicas is below store.replicas: run three nodes, or set store.replicas=1" }}{{ end }}
{{- if lt (int $values.terminationGracePeriodSeconds) (max .Values.store.waitSeconds (include "pushfleet.stopDelay" .) | add 20) }}{{ fail "pushd.terminationGracePeriodSeconds must be at least 20 above store.waitSeconds and clients.service.stopDelaySeconds" }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "pushfleet.metadata" $part | nindent 2 }}
spec:
  serviceName: {{ .Release.Name }}-pushd
  replicas: {{ include "pushfleet.replicas" $part }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "pushfleet.selector" $part | nindent 6 }}
  template:
    metadata: {{- include "pushfleet.podMetadata" $part | nindent 6 }}
    spec:
      {{- include "pushfleet.pod" $part | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ $values.terminationGracePeriodSeconds }}
      # An even spread of all nodes could still put two replicas of the store into one zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- include "pushfleet.selector" $part | nindent 20 }}
                  matchExpressions: [{key: apps.kubernetes.io/pod-index, operator: In, values: ["0", "1", "2"]}]
            {{- end }}
      {{- include "pushfleet.node" (list . $values false) | nindent 6 }}
  volumeClaimTemplates: {{- include "pushfleet.claim" (dict "storage" (include "pushfleet.nodeStorage" .) "storageClass" $values.storageClass) | nindent 4 }}
