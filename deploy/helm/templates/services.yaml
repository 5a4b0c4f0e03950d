# Where clients begin. They are then told the addresses of the pods.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pulsemq.name" . }}
  labels: {{- include "pulsemq.labels" . | nindent 4 }}
spec:
  selector: {{- include "pulsemq.labels" . | nindent 4 }}
  # The admin API's receipts and the console's sessions belong to one broker.
  sessionAffinity: ClientIP
  ports:
    - {name: clients, port: 9090}
    - {name: kafka, port: 9092}
    - {name: admin, port: 9080}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pulsemq.name" . }}-nodes
  labels: {{- include "pulsemq.labels" . | nindent 4 }}
spec:
  selector: {{- include "pulsemq.labels" . | nindent 4 }}
  clusterIP: None
  # Nodes have to find each other to become ready.
  publishNotReadyAddresses: true
  ports:
    - {name: nodes, port: 9091}
