{{- $name := include "pulsemq.name" . }}
{{- $listeners := include "pulsemq.external" . | fromYaml }}
{{- if $listeners }}
{{- $apart := sub (int .Values.external.port) (int .Values.external.kafkaPort) }}
{{- if and (eq (len $listeners) 2) (le (max $apart (mul $apart -1)) (int .Values.replicas)) }}
  {{- fail "external.port and external.kafkaPort must differ by more than replicas, because each is followed by one port per broker" }}
{{- end }}
{{- /* Service 0 is the bootstrap address, and Service N reaches node N. */}}
{{- range $node := until (add1 .Values.replicas | int) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-ext{{ if $node }}-{{ $node }}{{ end }}
  labels: {{- include "pulsemq.labels" $ | nindent 4 }}
spec:
  type: NodePort
  selector: {{- include "pulsemq.labels" $ | nindent 4 }}
    {{- if $node }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ sub $node 1 }}
  # A pod still leads partitions while it waits to stop.
  publishNotReadyAddresses: true
    {{- end }}
  ports:
    {{- range $listener, $l := $listeners }}
    - {name: {{ $listener }}, port: {{ $l.port }}, nodePort: {{ add $l.nodePort $node }}}
    {{- end }}
{{- end }}
{{- end }}
