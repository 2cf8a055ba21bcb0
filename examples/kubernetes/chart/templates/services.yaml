# Clients and back ends have separate Services, so that a LoadBalancer does not expose the API.
apiVersion: v1
kind: Service
metadata:
  {{- include "pushfleet.metadata" (list . "clients") | nindent 2 }}
  annotations: {{ toJson .Values.clients.service.annotations }}
spec:
  type: {{ .Values.clients.service.type }}
  {{- with include "pushfleet.trafficPolicy" . }}
  {{- if eq $.Values.clients.service.type "ClusterIP" }}{{ fail "externalTrafficPolicy needs an external Service: set clients.service.type" }}{{ end }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  selector: {{- include "pushfleet.selector" (list . "pushd") | nindent 4 }}
  ports:
    {{- if .Values.clients.tlsSecret }}
    - {name: clients-tls, port: 443, targetPort: clients-tls}
    {{- else }}
    - {name: clients, port: 7400}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "pushfleet.metadata" (list . "api") | nindent 2 }}
spec:
  selector: {{- include "pushfleet.selector" (list . "pushd") | nindent 4 }}
  ports: [{name: api, port: 7403}]
{{- range $name, $ports := dict "pushd" (dict "clients" 7400 "api" 7403 "health" 7404 "links" 7405 "store" 7406) "keeper" (dict "api" 7410 "raft" 7411) }}
{{- $part := list $ $name }}
---
# The names of single pods, also before they are ready.
apiVersion: v1
kind: Service
metadata: {{- include "pushfleet.metadata" $part | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "pushfleet.selector" $part | nindent 4 }}
  ports:
    {{- range $port, $number := $ports }}
    - {name: {{ $port }}, port: {{ $number }}}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "pushfleet.metadata" $part | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "pushfleet.selector" $part | nindent 6 }}
    {{- if and (eq $name "pushd") (include "pushfleet.hasGateways" $) }}
    matchExpressions: [{key: pushfleet/role, operator: DoesNotExist}]
    {{- end }}
{{- end }}
