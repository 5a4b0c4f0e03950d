# 1 is a broker alone; from 3 on partitions survive the loss of a node. Decommission a node before
# you lower it. A cluster does not become a single broker again.
replicas: 1

image:
  repository: "" # where you have pushed what `make image` builds
  tag: "" # the chart's appVersion
  pullSecrets: []

# Settings by their keys in docs/CONFIG.md, such as `durability.mode: batch`.
config:
  security.login: required

# Secrets whose files appear in /secrets/NAME, for tls.cert-file, security.admin-file and the like.
secrets: []

# For TLS between nodes: the one of those secrets that has ca.pem, and POD.pem and POD.key for each
# pod. A cluster with tls.cert-file needs it, or network.plaintext.
nodeCertificates: ""

storage:
  size: 20Gi
  class: ""

# The broker takes memory.limit and its number of threads from the limits.
resources:
  requests: {cpu: "2", memory: 2Gi}
  limits: {cpu: "2", memory: 2Gi}

# The runtime's default refuses io_uring, which makes the broker slower. To have it, put
# deploy/image/seccomp.json into the kubelet's seccomp folder on each node, and name the file here.
seccompProfile: ""

nodeSelector: {}
tolerations: []

monitoring:
  # For the Prometheus operator. With TLS or logins, endpoint takes its tlsConfig and basicAuth.
  serviceMonitor: false
  endpoint: {}
  labels: {}
  rules: "" # --set-file monitoring.rules=deploy/prometheus/rules.yaml
  dashboard: "" # --set-file monitoring.dashboard=deploy/grafana/pulsemq.json
