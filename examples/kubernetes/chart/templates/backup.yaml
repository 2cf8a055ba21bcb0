{{- $backup := .Values.backup | default dict }}{{/* missing after helm upgrade --reuse-values */}}
{{- $passphrase := "--passphrase-file=/etc/pushfleet/backup/passphrase" }}
{{- $jobs := dict }}
{{- with $backup.schedule }}
{{- $_ := set $jobs "backup" (list "backup" $passphrase (printf "--keep=%d" (int ($backup.keep | default 7)))) }}
{{- end }}
{{- with $backup.restoreFile }}
{{- $_ := set $jobs "restore" (list "restore" (printf "/var/backups/pushfleet/%s" .) $passphrase) }}
{{- end }}
{{- range $name, $args := $jobs }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "pushfleet.metadata" (list $ $name) | nindent 2 }}
spec:
  {{- if eq $name "restore" }}
  schedule: "@yearly"
  suspend: true # only a template for kubectl create job
  {{- else }}
  schedule: {{ quote $backup.schedule }}
  suspend: {{ hasKey $jobs "restore" }} # backups of an empty fleet would push out the good ones
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels: {{- include "pushfleet.labels" (list $ "backup") | nindent 12 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- include "pushfleet.podBasics" (list $ "keeper") | nindent 10 }}
          containers:
            - name: {{ $name }}
              {{- include "pushfleet.container" $ | nindent 14 }}
              command: [pushctl]
              args: {{ toJson $args }}
              env: {{- include "pushfleet.env" $ | nindent 16 }}
              resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 1Gi}}
              volumeMounts:
                - {name: backups, mountPath: /var/backups/pushfleet}
                - {name: run, mountPath: /run/pushfleet}
                - {name: tls, mountPath: /etc/pushfleet/tls, readOnly: true}
                - {name: token, mountPath: /etc/pushfleet/token, readOnly: true}
                - {name: pushctl, mountPath: /etc/pushfleet/pushctl, readOnly: true}
                - {name: passphrase, mountPath: /etc/pushfleet/backup, readOnly: true}
          volumes:
            - {name: backups, persistentVolumeClaim: {claimName: {{ $backup.existingClaim | default (printf "%s-backup" $.Release.Name) }}}}
            - {name: run, emptyDir: {medium: Memory, sizeLimit: 16Mi}}
            - {name: tls, secret: {secretName: {{ $.Release.Name }}-keeper-tls, defaultMode: 288, items: [{key: ca.crt, path: ca.crt}]}}
            - {name: token, secret: {secretName: {{ $.Release.Name }}-tokens, defaultMode: 288, items: [{key: admin, path: token}]}}
            - {name: pushctl, configMap: {name: {{ $.Release.Name }}-pushctl}}
            - {name: passphrase, secret: {secretName: {{ $.Release.Name }}-backup, defaultMode: 288}}
{{- end }}
{{- if and $jobs (not $backup.existingClaim) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{- include "pushfleet.metadata" (list . "backup") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: {{ $backup.storage | default "40Gi" | quote }}}}
  {{- with $backup.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
{{- end }}
