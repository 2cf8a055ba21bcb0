{{- $part := list . "pushd" }}
{{- $values := .Values.pushd }}
{{- $clients := .Values.clients }}
{{- $copies := int .Values.store.replicas }}
{{- if lt (int ($values.replicas | default 3)) $copies }}{{ fail "pushd.replicas is below store.replicas: run three nodes, or set store.replicas=1" }}{{ end }}
{{- if lt (int $values.terminationGracePeriodSeconds) (add .Values.store.waitSeconds 20) }}{{ fail "pushd.terminationGracePeriodSeconds must be at least 20 above store.waitSeconds" }}{{ end }}
{{- $knobs := dict "groups.open" "off" "memory.message_bytes_max" (printf "%dMiB" (div $values.memoryMiB 4)) "inbox.cache_bytes_max" (printf "%dMiB" (div $values.memoryMiB 16)) }}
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
      containers:
        - name: pushd
          {{- include "pushfleet.container" . | nindent 10 }}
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
            - --api-advertise=$(POD).{{ include "pushfleet.domain" $part }}:7403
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
            {{- include "pushfleet.env" . | nindent 12 }}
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
            preStop: {exec: {command: [pushctl, kubernetes, stop-node, --node=/run/pushfleet/pushd/admin.sock, --wait={{ .Values.store.waitSeconds }}s]}}
          resources: {{- include "pushfleet.resources" $values | nindent 12 }}
          volumeMounts:
            {{- include "pushfleet.mounts" . | nindent 12 }}
            {{- if $clients.tlsSecret }}
            - {name: clients-tls, mountPath: /etc/pushfleet/clients-tls, readOnly: true}
            {{- end }}
            {{- range $i, $name := $values.extraSecrets }}
            - {name: extra-{{ $i }}, mountPath: /etc/pushfleet/extra/{{ $name }}, readOnly: true}
            {{- end }}
      volumes:
        {{- include "pushfleet.volumes" $part | nindent 8 }}
        {{- with $clients.tlsSecret }}
        - {name: clients-tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}
        {{- end }}
        {{- range $i, $name := $values.extraSecrets }}
        - {name: extra-{{ $i }}, secret: {secretName: {{ quote $name }}, defaultMode: 288}}
        {{- end }}
  volumeClaimTemplates: {{- include "pushfleet.claim" (dict "storage" (include "pushfleet.nodeStorage" .) "storageClass" $values.storageClass) | nindent 4 }}
