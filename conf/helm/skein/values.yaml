# Values have the names of the official Valkey chart where they mean the same.

image:
  # Build it with conf/docker/Dockerfile, and push it to a registry that the cluster can reach.
  registry: ""
  repository: skein
  # Empty: the chart's appVersion
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""

# The nodes that found the cluster: 3 survive the loss of one, 5 the loss of two. To change it later, see "Kubernetes"
# in docs/operating/deployment.md: a node must be added to the cluster, and removed from it, by a command.
replicaCount: 3

# The nodes record in a ConfigMap that their cluster exists, so that they found no second one on empty volumes. You may
# set this to true once all nodes have been ready: they then need no access to the Kubernetes API, and a change of
# replicaCount does not restart them.
founded: false

# More directives for the nodes, one per line; conf/skein.conf explains them. A change restarts the nodes, one after
# the other.
skeinConfig: ""
#  maxmemory 4gb

# The secret by which the nodes know each other. The chart makes one at the first installation. Tools that only render
# the chart (Argo CD, helm template) would make a new one each time, so give them a Secret with the key cluster.secret:
#   kubectl create secret generic NAME --from-literal=cluster.secret="$(skein secret new)"
clusterSecret:
  existingSecret: ""

# For certificates, an aclfile or an encryption key that skeinConfig names.
extraVolumes: []
extraVolumeMounts: []
# An archive in S3 takes the AWS_* variables (docs/operating/object-storage.md).
extraEnv: []

serviceAccount:
  # An existing account, whose web identity gives access to an archive in S3. Empty: the namespace's default.
  # Unless founded is true, the chart lets it read and change one ConfigMap.
  name: ""

service:
  # For clients. They may use any node, so this is one address for all.
  type: ClusterIP
  port: 6379
  annotations: {}

# For HTTP and for Prometheus (/metrics). 0 for none.
httpPort: 8081

# The tenants of the etcd API, each with its port (docs/using/etcd.md).
etcdPorts: {}
#  default: 2379

# One volume for each node. Use local disks or fast network disks: every write waits for a sync.
dataStorage:
  requestedSize: 10Gi
  # Empty: the cluster's default
  className: ""
  accessModes: [ReadWriteOnce]

# Until a password is set, whoever reaches the client ports can read and change all data.
networkPolicy:
  enabled: true
  # Who may connect as a client: by default every pod in the same namespace. Add Prometheus here.
  from:
    - podSelector: {}

# Set the memory's request and limit to the same value, so that a node is not killed when its machine is short of it.
# The limit must have space for maxmemory and for clients (maxmemory-clients). A CPU limit causes elections.
resources: {}

# So that only one node at a time is evicted, and only if the others have caught up.
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# Each node on a machine of its own, and in a zone of its own if there are enough.
topologySpreadConstraints:
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

podAnnotations: {}
podLabels: {}

# Fields that replace those in pod.json, which meets the restricted Pod Security Standard.
podSecurityContext: {}
securityContext: {}
# By default a node may take an hour to read its log, and is restarted if it then does not reply for a minute. It is
# ready when it has loaded, belongs to the cluster and can route.
startupProbe: {}
livenessProbe: {}
readinessProbe: {}

# Before a node stops, it waits so long at most for the cluster to be healthy (skein status --wait).
stopWaitSeconds: 300

metrics:
  # For the Prometheus Operator
  podMonitor:
    enabled: false
    interval: 30s
    extraLabels: {}
