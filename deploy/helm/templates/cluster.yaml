{{- if include "pulsemq.clustered" . }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "pulsemq.name" . }}
  labels: {{- include "pulsemq.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "pulsemq.labels" . | nindent 6 }}
---
# Only other nodes may reach the cluster port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "pulsemq.name" . }}
  labels: {{- include "pulsemq.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "pulsemq.labels" . | nindent 6 }}
  ingress:
    - ports: [{port: clients}, {port: kafka}, {port: admin}{{ range $listener, $_ := include "pulsemq.external" . | fromYaml }}, {port: {{ $listener }}}{{ end }}]
    - ports: [{port: nodes}]
      from:
        - podSelector:
            matchLabels: {{- include "pulsemq.labels" . | nindent 14 }}
{{- end }}
