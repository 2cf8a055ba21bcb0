{{/*
The field "replicas" of the gateways' Deployment, or nothing to leave the count to the autoscaler or to kubectl scale.

A count in a revision comes back with helm rollback, so the field is left out whenever possible. But when an upgrade removes
the field, Kubernetes scales to one pod. Until a removal is harmless, an upgrade therefore repeats the live count. It is
harmless if the last revision had no count, if one pod runs, or if Helm 4 applies on the server and another manager owns the field.
*/}}
{{- define "pushfleet.gatewayReplicas" -}}
{{- $own := .Values.gateways }}
{{- $hasCount := not (kindIs "invalid" $own.replicas) }}
{{- $live := lookup "apps/v1" "Deployment" .Release.Namespace (print .Release.Name "-gateway") }}
{{- if and $hasCount (not ($own.autoscaling).enabled) }}
  {{- int $own.replicas }}
{{- else if $live }}
  {{- $applies := false }}{{ $hasOtherOwner := false }}
  {{- range dig "metadata" "managedFields" list $live }}
    {{- if eq .manager "helm" }}{{ $applies = or $applies (eq .operation "Apply") }}
    {{- else if hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas" }}{{ $hasOtherOwner = true }}{{ end }}
  {{- end }}
  {{- $hadNone := dig "metadata" "annotations" "pushfleet/replicas" "" $live | eq "unmanaged" }}
  {{- $onServer := and $applies (semverCompare ">=4.0.0-0" .Capabilities.HelmVersion.Version) }}
  {{- if not (or $hadNone (eq (int $live.spec.replicas) 1) (and $onServer $hasOtherOwner)) }}{{ int $live.spec.replicas }}{{ end }}
{{- else if and $hasCount (not (lookup "apps/v1" "Deployment" .Release.Namespace "")) }}
  {{- /* A tool that renders without a cluster may have applied this count before. */}}
  {{- int $own.replicas }}
{{- end }}
{{- end }}
