# Number of brokers. Use 3 or more to survive the loss of a node. Decommission a node before you
# scale down.
replicas: 1

# Run a single broker as a cluster of one node, so that you can raise `replicas` later. This opens
# the cluster port and can't be undone. With more than one replica, the brokers are always clustered.
clustered: false

image:
  repository: "" # required: where you pushed the image from `make image`
  tag: "" # defaults to the chart's appVersion
  pullSecrets: []

# Broker settings, such as `durability.mode: batch`. See docs/CONFIG.md.
config:
  security.login: required

# Secrets to mount at /secrets/NAME, for settings such as tls.cert-file and security.admin-file.
secrets: []

# Secrets with tls.crt, tls.key and ca.crt, as cert-manager writes them. Renewals need no restart.
tls:
  # For clients. The certificate must cover NAME.NAMESPACE.svc and *.NAME-nodes.NAMESPACE.svc.
  secret: ""
  # Between nodes. The certificate must have the common name node-*, and a CA of its own. By default,
  # the chart generates one. Set this if you deploy with `helm template`, which generates a new one
  # each time.
  nodeSecret: ""

# An alternative to tls.nodeSecret, with a certificate for each node. This Secret must be listed in
# `secrets` and contain ca.pem, plus POD.pem and POD.key for each pod.
nodeCertificates: ""

# Listeners for clients outside Kubernetes. Each port is a NodePort that reaches any broker, and the
# NodePorts after it reach one broker each: 30091 is node 1 if the port is 30090. 0 is off.
external:
  port: 0
  kafkaPort: 0
  # The name or address at which clients reach the NodePorts. The default is the IP address of each
  # pod's Kubernetes node.
  host: ""
  # A Secret with tls.crt and tls.key for that host. The default is tls.secret.
  tlsSecret: ""

safeguards:
  # How long a pod that is asked to stop waits until the cluster can do without it. At most 3600.
  stopWaitSeconds: 3600
  # Upgrade even if that removes a running node, or restarts one while another is not ready.
  force: false

storage:
  size: 20Gi # to raise it later, see docs/operations/deploying.md
  class: ""

# The bucket for tiered topics. Set either `url` or `claim`. See docs/operations/tiered-storage.md.
remote:
  url: "" # s3://BUCKET/PREFIX
  endpoint: "" # for a server other than Amazon S3, such as https://s3.example.com
  region: ""
  # A Secret with the key `credentials`, in the format of ~/.aws/credentials. Changes need no restart.
  secret: ""
  # Use the IAM role of `serviceAccount` instead of a Secret.
  iam: false
  # An existing PersistentVolumeClaim that all pods can write to, to use as the bucket instead of S3.
  claim: ""

# An existing ServiceAccount for the pods. They need one only for remote.iam.
serviceAccount: ""

# The broker derives memory.limit and its thread count from these limits. Without a CPU limit, it uses
# the CPU request. An existing volume keeps its number of shards until you set broker.shards.
resources:
  requests: {cpu: "2", memory: 2Gi}
  limits: {cpu: "2", memory: 2Gi}

# The default seccomp profile blocks io_uring, which costs some CPU time. To allow it, copy
# deploy/image/seccomp.json to the kubelet's seccomp directory on each node and set its name here.
seccompProfile: ""

nodeSelector: {}
tolerations: []

monitoring:
  # Creates a ServiceMonitor for the Prometheus operator, and a token that can read only metrics.
  serviceMonitor: false
  # Your own Secret for that token, with the key `token`. Set it if you deploy with `helm template`,
  # which generates a new token each time.
  tokenSecret: ""
  # Overrides for the ServiceMonitor's endpoint. Credentials such as basicAuth replace the token.
  endpoint: {}
  labels: {}
  rules: "" # --set-file monitoring.rules=deploy/prometheus/rules.yaml
  dashboard: "" # --set-file monitoring.dashboard=deploy/grafana/pulsemq.json
