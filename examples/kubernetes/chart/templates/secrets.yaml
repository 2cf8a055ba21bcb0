{{- if .Values.secrets.create }}
{{- /* An upgrade keeps the Secrets that exist. The keepers' sidecars renew the certificates with the Secret "ca". */}}
{{- $data := dict }}
{{- range list "ca" "keeper-tls" "pushd-tls" "tokens" "clients" }}
{{- $_ := lookup "v1" "Secret" $.Release.Namespace (printf "%s-%s" $.Release.Name .) | dig "data" dict | set $data . }}
{{- end }}

{{- if not (and (get $data "keeper-tls") (get $data "pushd-tls")) }}
{{- $days := int .Values.secrets.certificateDays }}
{{- $ca := genCAWithKey (printf "pushfleet %s" .Release.Name) (max $days 10950 | int) (genPrivateKey "ecdsa") }}
{{- $_ := dict "tls.crt" (b64enc $ca.Cert) "tls.key" (b64enc $ca.Key) | set $data "ca" }}
{{- $keepers := include "pushfleet.domain" (list . "keeper") }}
{{- $api := printf "%s-api" .Release.Name }}
{{- $names := dict
  "keeper" (list $keepers (print "*." $keepers))
  "pushd" (list (print "*." (include "pushfleet.domain" (list . "pushd"))) $api (print $api "." .Release.Namespace) (include "pushfleet.domain" (list . "api"))) }}
{{- range $part, $hosts := $names }}
{{- $cert := genSignedCertWithKey $part nil $hosts $days $ca (genPrivateKey "ecdsa") }}
{{- $_ := dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key) | set $data (print $part "-tls") }}
{{- end }}
{{- end }}

{{- range $secret, $keys := dict "tokens" (list "admin" "nodes" "backend" "metrics") "clients" (list "secret") }}
{{- range $keys }}
{{- if not (hasKey (get $data $secret) .) }}{{ $_ := randAlphaNum 48 | b64enc | set (get $data $secret) . }}{{ end }}
{{- end }}
{{- end }}

{{- range $name, $values := $data }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "pushfleet.metadata" (list $ $name) | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep} # as the volumes are kept
data: {{- toYaml $values | nindent 2 }}
{{- end }}
{{- end }}
