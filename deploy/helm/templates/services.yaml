# The bootstrap address. Clients then connect to the pods directly.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pulsemq.name" . }}
  labels: {{- include "pulsemq.labels" . | nindent 4 }}
spec:
  selector: {{- include "pulsemq.labels" . | nindent 4 }}
  # Console sessions are valid only on the broker that issued them.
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
  # Nodes must find each other before they can become ready.
  publishNotReadyAddresses: true
  ports:
    - {name: nodes, port: 9091}
