# The context with which pushctl reaches the whole fleet from any pod.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "pushfleet.metadata" (list . "pushctl") | nindent 2 }}
data:
  config.toml: |
    current = "fleet"

    [contexts.fleet]
    keepers = {{ include "pushfleet.keepers" (list . 7410) | splitList "," | toJson }}
    keeper_ca = "/etc/pushfleet/tls/ca.crt"
    token_file = "/etc/pushfleet/token/token"
