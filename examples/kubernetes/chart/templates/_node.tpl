{{/* The container and volumes of a node. It takes the chart's context, the node's values, and whether it is a gateway. */}}
{{- define "pushfleet.node" -}}
{{- $ := first . }}{{ $values := index . 1 }}{{ $gateway := last . }}
{{- $part := list $ "pushd" }}
{{- $clients := $.Values.clients }}
{{- $copies := ternary 0 (int $.Values.store.replicas) $gateway }}
{{- $knobs := dict "memory.message_bytes_max" (printf "%dMiB" (div $values.memoryMiB 4)) "inbox.cache_bytes_max" (printf "%dMiB" (div $values.memoryMiB 16)) }}
{{- with $ -}}
containers:
  - name: pushd
    {{- include "pushfleet.container" . | nindent 4 }}
    command: [pushd]
    args:
      - --node-name=$(POD)
      - --listen=:7400
      - --health=:7404
      - --auth=jwt
      {{- with $clients.jwtKeys }}
      - {{ print "--auth-jwt-keys=" . | quote }}
      {{- else }}
      - --auth-jwt-hs256-secret-file=/etc/pushfleet/clients/secret
      {{- end }}
      {{- range $flag, $value := dict "auth-jwt-audience" $clients.jwtAudience "auth-jwt-issuer" $clients.jwtIssuer "cors-allow-origins" (join "," $clients.allowOrigins) "proxy-trusted" (join "," $clients.trustedProxies) }}
      {{- if $value }}
      - {{ printf "--%s=%s" $flag $value | quote }}
      {{- end }}
      {{- end }}
      {{- if $clients.tlsSecret }}
      - --listen-tls=:7443
      - --tls-cert=/etc/pushfleet/clients-tls/tls.crt
      - --tls-key=/etc/pushfleet/clients-tls/tls.key
      {{- end }}
      - --keeper={{ include "pushfleet.keepers" (list . 7410) }}
      - --keeper-ca=/etc/pushfleet/tls/ca.crt
      - --keeper-token-file=/etc/pushfleet/token/token
      - --api=:7403
      {{- if $gateway }}
      # A Deployment's pod has no DNS name, and the certificate has no IP address. The brackets allow for IPv6.
      - --api-advertise=[$(POD_IP)]:7403
      - --label=pushfleet/api-name={{ include "pushfleet.domain" (list . "api") }}
      - --label=pushfleet/role=gateway
      {{- else }}
      - --api-advertise=$(POD).{{ include "pushfleet.domain" $part }}:7403
      {{- end }}
      - --api-tls-cert=/etc/pushfleet/tls/tls.crt
      - --api-tls-key=/etc/pushfleet/tls/tls.key
      # An IP address, because DNS caches keep a pod's former address for a while.
      - --fleet-advertise=$(POD_IP)
      {{- if $copies }}
      - --inbox={{ $copies }}
      {{- range until $copies }}
      - --inbox-nodes={{ $.Release.Name }}-pushd-{{ . }}
      {{- end }}
      {{- end }}
      {{- range $name, $value := mergeOverwrite $knobs $values.knobs }}
      - {{ printf "--knob=%s=%s" $name $value | quote }}
      {{- end }}
      {{- range $values.extraArgs }}
      - {{ quote . }}
      {{- end }}
    env:
      {{- include "pushfleet.env" . | nindent 6 }}
      - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
      - {name: GOMEMLIMIT, value: {{ div $values.memoryMiB 2 }}MiB}
    ports:
      - {name: clients, containerPort: 7400}
      {{- if $clients.tlsSecret }}
      - {name: clients-tls, containerPort: 7443}
      {{- end }}
      - {name: api, containerPort: 7403}
      - {name: health, containerPort: 7404}
      - {name: links, containerPort: 7405}
      - {name: store, containerPort: 7406}
    startupProbe:
      exec: {command: [pushctl, kubernetes, started, --node=/run/pushfleet/pushd/admin.sock]}
      periodSeconds: 2
      timeoutSeconds: 10
      failureThreshold: 900
    readinessProbe: {httpGet: {path: /readyz, port: health}, periodSeconds: 2, timeoutSeconds: 5}
    livenessProbe: {httpGet: {path: /healthz, port: health}, timeoutSeconds: 5, failureThreshold: 6}
    lifecycle:
      {{- $delay := include "pushfleet.stopDelay" . | int }}
      preStop:
        exec:
          command:
            - pushctl
            - kubernetes
            - stop-node
            - --node=/run/pushfleet/pushd/admin.sock
            - --wait={{ .Values.store.waitSeconds }}s
            - --delay={{ $delay }}s
            {{- if $gateway }}
            # The events that a stop saves would be lost with the emptyDir.
            - --flush={{ sub (int $values.terminationGracePeriodSeconds) (add $delay 20) }}s
            {{- end }}
    resources: {{- include "pushfleet.resources" $values | nindent 6 }}
    volumeMounts:
      {{- include "pushfleet.mounts" . | nindent 6 }}
      {{- if $clients.tlsSecret }}
      - {name: clients-tls, mountPath: /etc/pushfleet/clients-tls, readOnly: true}
      {{- end }}
      {{- range $i, $name := $values.extraSecrets }}
      - {name: extra-{{ $i }}, mountPath: /etc/pushfleet/extra/{{ $name }}, readOnly: true}
      {{- end }}
volumes:
  {{- include "pushfleet.volumes" $part | nindent 2 }}
  {{- with $clients.tlsSecret }}
  - {name: clients-tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}
  {{- end }}
  {{- range $i, $name := $values.extraSecrets }}
  - {name: extra-{{ $i }}, secret: {secretName: {{ quote $name }}, defaultMode: 288}}
  {{- end }}
  {{- if $gateway }}
  - {name: state, emptyDir: {}}
  {{- end }}
{{- end }}
{{- end }}
