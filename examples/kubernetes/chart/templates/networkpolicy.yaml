{{- define "pushfleet.peer" -}}
- podSelector:
    matchLabels: {{- include "pushfleet.selector" . | nindent 6 }}
{{- end }}

{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- $nodes := include "pushfleet.peer" (list $ "pushd") | fromYamlArray }}
{{- $keepers := include "pushfleet.peer" (list $ "keeper") | fromYamlArray }}
{{- $own := concat $nodes $keepers }}
{{- $jobs := include "pushfleet.peer" (list $ "backup") | fromYamlArray }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "pushfleet.metadata" (list $ "pushd") | nindent 2 }}
spec:
  podSelector: {{ toJson (first $nodes).podSelector }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}]
      {{- if $.Values.clients.tlsSecret }}
      from: {{ toJson $own }}
    - ports: [{port: 7443}]
      {{- end }}
      {{- with .clientsFrom }}
      from: {{ concat $own . | toJson }}
      {{- end }}
    - ports: [{port: 7403}]
      from: {{ concat $own $jobs .apiFrom | toJson }}
    - ports: [{port: 7404}]
      from: {{ concat $own .metricsFrom | toJson }}
    - ports: [{port: 7405}, {port: 7406}]
      from: {{ toJson $nodes }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "pushfleet.metadata" (list $ "keeper") | nindent 2 }}
spec:
  podSelector: {{ toJson (first $keepers).podSelector }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7410}]
      from: {{ concat $own $jobs .apiFrom .metricsFrom | toJson }}
    - ports: [{port: 7411}]
      from: {{ toJson $keepers }}
{{- end }}
{{- end }}
