# For hosts where latency matters: io_uring, and a CPU for each thread.
#
#   helm install pulsemq deploy/helm -f deploy/helm/values-low-latency.yaml --set image.repository=YOUR/pulsemq
#
# Prepare each Kubernetes node that may run a broker:
#   1. Copy deploy/image/seccomp.json to /var/lib/kubelet/seccomp/pulsemq.json.
#   2. Run the kubelet with cpuManagerPolicy: static. Without it, the pod gets no CPUs of its own, and
#      the broker logs that its threads are not pinned.
#   3. Label it: kubectl label node NODE pulsemq.io/low-latency=true

nodeSelector:
  pulsemq.io/low-latency: "true"

seccompProfile: pulsemq.json

# A pod gets exclusive CPUs only if it asks for a whole number, and its requests equal its limits.
resources:
  requests: {cpu: "8", memory: 8Gi}
  limits: {cpu: "8", memory: 8Gi}

config:
  storage.disk: uring # fail at startup instead of falling back to worker threads
  broker.pin-threads: true
  broker.optimize-for: latency # pinned threads spin, so the pod looks busy when it is idle
