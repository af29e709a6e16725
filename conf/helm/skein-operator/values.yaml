# Install one operator per Kubernetes cluster: it serves all namespaces. See docs/operating/kubernetes.md.

image:
  # Build it with conf/docker/Dockerfile, and push it to a registry that the cluster can reach.
  registry: ""
  repository: skein
  # Empty: the chart's appVersion
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Only the holder of a Lease acts. Clusters serve and fail over without any operator, so one is usually enough.
replicaCount: 1

# See skein-operator --help.
extraArgs: []

resources:
  requests:
    cpu: 50m
    memory: 128Mi

affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

podSecurityContext:
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault
