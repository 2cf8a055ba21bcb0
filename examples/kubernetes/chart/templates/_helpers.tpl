{{/* The templates that take a list get the chart's context and a part: "pushd" or "keeper". */}}

{{- define "pushfleet.selector" -}}
app.kubernetes.io/name: pushfleet
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Empty without gateways. Their values are missing after helm upgrade --reuse-values. */}}
{{- define "pushfleet.hasGateways" -}}
{{ if (.Values.gateways).enabled }}true{{ end }}
{{- end }}

{{/* The externalTrafficPolicy of the clients' Service, or nothing for Kubernetes's default. */}}
{{- define "pushfleet.trafficPolicy" -}}
{{ .Values.clients.service.externalTrafficPolicy | default (ternary "Local" "" (eq .Values.clients.service.type "LoadBalancer")) }}
{{- end }}

{{/* The seconds for which a stopping node still accepts clients. With the policy Local, a balancer sends them to the pod's
machine until its health checks have failed: for up to 24 s in Google's target pools, and 20 s in AWS's NLB. */}}
{{- define "pushfleet.stopDelay" -}}
{{ .Values.clients.service.stopDelaySeconds | default (ternary 30 5 (eq (include "pushfleet.trafficPolicy" .) "Local")) }}
{{- end }}

{{- define "pushfleet.labels" -}}
{{ include "pushfleet.selector" . }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
{{- end }}

{{- define "pushfleet.metadata" -}}
name: {{ (first .).Release.Name }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "pushfleet.labels" . | nindent 2 }}
{{- end }}

{{/* The DNS name of a part's headless Service. */}}
{{- define "pushfleet.domain" -}}
{{ (first .).Release.Name }}-{{ last . }}.{{ (first .).Release.Namespace }}.svc
{{- end }}

{{/* The first three keepers at a port. They found the cluster, and name its leader to callers. */}}
{{- define "pushfleet.keepers" -}}
{{- $ := first . }}{{ $port := last . }}
{{- range $i := until 3 }}{{ if $i }},{{ end }}{{ $.Release.Name }}-keeper-{{ $i }}.{{ include "pushfleet.domain" (list $ "keeper") }}:{{ $port }}{{ end }}
{{- end }}

{{- define "pushfleet.replicas" -}}
{{- $ := first . }}{{ $part := last . }}
{{- $live := lookup "apps/v1" "StatefulSet" $.Release.Namespace (printf "%s-%s" $.Release.Name $part) }}
{{- (get $.Values $part).replicas | default (dig "spec" "replicas" 3 $live) }}
{{- end }}

{{- define "pushfleet.container" -}}
image: {{ required "set image.repository to the registry path to which you pushed the image" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "pushfleet.env" -}}
- {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: XDG_CONFIG_HOME, value: /etc/pushfleet}
- {name: XDG_RUNTIME_DIR, value: /run/pushfleet}
- {name: XDG_CACHE_HOME, value: /run/pushfleet/cache}
{{- end }}

{{- define "pushfleet.mounts" -}}
- {name: state, mountPath: /var/lib/pushfleet}
- {name: run, mountPath: /run/pushfleet}
- {name: tls, mountPath: /etc/pushfleet/tls, readOnly: true}
- {name: token, mountPath: /etc/pushfleet/token, readOnly: true}
- {name: pushctl, mountPath: /etc/pushfleet/pushctl, readOnly: true}
{{- if not .Values.clients.jwtKeys }}
- {name: clients, mountPath: /etc/pushfleet/clients, readOnly: true}
{{- end }}
{{- end }}

{{/* A pod gets one API token: a keeper has admin rights anyway, and a node must not have them. */}}
{{- define "pushfleet.volumes" -}}
{{- $ := first . }}{{ $part := last . -}}
- {name: run, emptyDir: {medium: Memory, sizeLimit: 16Mi}}
- {name: tls, secret: {secretName: {{ $.Release.Name }}-{{ $part }}-tls, defaultMode: 288}} # 0440
- name: token
  secret: {secretName: {{ $.Release.Name }}-tokens, defaultMode: 288, items: [{key: {{ eq $part "keeper" | ternary "admin" "nodes" }}, path: token}]}
- {name: pushctl, configMap: {name: {{ $.Release.Name }}-pushctl}}
{{- if not $.Values.clients.jwtKeys }}
- {name: clients, secret: {secretName: {{ $.Release.Name }}-clients, defaultMode: 288}}
{{- end }}
{{- end }}

{{- define "pushfleet.podMetadata" -}}
labels: {{- include "pushfleet.labels" . | nindent 2 }}
annotations: {{- merge (dict "kubectl.kubernetes.io/default-container" (last .)) (get (first .).Values (last .)).podAnnotations | toYaml | nindent 2 }}
{{- end }}

{{- define "pushfleet.pod" -}}
{{- $ := first . }}{{ $part := last . -}}
{{ include "pushfleet.podBasics" . }}
topologySpreadConstraints:
  {{- range $key, $rule := dict "topology.kubernetes.io/zone" $.Values.spread.zones "kubernetes.io/hostname" $.Values.spread.hosts }}
  - maxSkew: 1
    topologyKey: {{ $key }}
    whenUnsatisfiable: {{ $rule }}
    labelSelector:
      matchLabels: {{- include "pushfleet.selector" (list $ $part) | nindent 8 }}
      {{- /* Gateways must not keep a node out of the zone of its volume. */}}
      {{- if and (eq $part "pushd") (eq $rule "DoNotSchedule") (include "pushfleet.hasGateways" $) }}
      matchExpressions: [{key: pushfleet/role, operator: DoesNotExist}]
      {{- end }}
  {{- end }}
{{- end }}

{{- define "pushfleet.podBasics" -}}
{{- $ := first . }}{{ $part := last . }}{{ $values := get $.Values $part -}}
enableServiceLinks: false # such variables could be mistaken for settings
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
nodeSelector: {{ toJson $values.nodeSelector }}
tolerations: {{ toJson $values.tolerations }}
{{- with $values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with $.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "pushfleet.resources" -}}
requests: {cpu: {{ quote .cpu }}, memory: {{ int .memoryMiB }}Mi}
limits: {memory: {{ int .memoryMiB }}Mi}
{{- end }}

{{/* A claim template cannot change. Tools that render without a cluster need secrets.create=false, and keep the size of chart 0.6.0. */}}
{{- define "pushfleet.nodeStorage" -}}
{{- $size := ternary "18Gi" "10Gi" .Values.secrets.create }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-pushd" .Release.Name) }}
{{- range dig "spec" "volumeClaimTemplates" list $live }}{{ $size = .spec.resources.requests.storage }}{{ end }}
{{- .Values.pushd.storage | default $size }}
{{- end }}

{{/* Volumes outlive their pods. Deleting them on a scale-down would make --replicas=0 erase the fleet. */}}
{{- define "pushfleet.claim" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: state}
  spec:
    accessModes: [ReadWriteOnce]
    resources: {requests: {storage: {{ quote .storage }}}}
    {{- with .storageClass }}
    storageClassName: {{ quote . }}
    {{- end }}
{{- end }}
