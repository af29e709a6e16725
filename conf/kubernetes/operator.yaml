# Rendered from the Helm chart in conf/helm/skein-operator: scripts/test render
# Deleting the CustomResourceDefinition deletes every SkeinCluster. To remove only the operator:
#   kubectl delete -f operator.yaml -l app.kubernetes.io/name=skein-operator
apiVersion: v1
kind: Namespace
metadata:
  name: skein-system
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
# A template and not a file in crds/, which Helm would never upgrade.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: skeinclusters.skein.dev
  annotations:
    # Deleting the definition would delete every cluster.
    helm.sh/resource-policy: keep
spec:
  group: skein.dev
  scope: Namespaced
  names:
    kind: SkeinCluster
    plural: skeinclusters
    singular: skeincluster
    shortNames: [skein]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
        scale:
          specReplicasPath: .spec.replicas
          statusReplicasPath: .status.replicas
          labelSelectorPath: .status.selector
      additionalPrinterColumns:
        - {name: Nodes, type: integer, jsonPath: .spec.replicas}
        - {name: Ready, type: integer, jsonPath: .status.readyReplicas}
        - {name: Health, type: string, jsonPath: .status.health}
        - {name: Version, type: string, jsonPath: .status.version}
        - {name: Archive-Lag, type: string, jsonPath: .status.archiveLag}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Progress, type: string, priority: 1, jsonPath: '.status.conditions[?(@.type=="Progressing")].message'}
      schema:
        openAPIV3Schema:
          description: A cluster of Skein, a distributed key-value store that speaks the Redis protocol.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: size(self.metadata.name) <= 50
              message: the name must have at most 50 characters, because names of pods and Services begin with it
            - rule: self.metadata.name.matches('^[a-z][-a-z0-9]*$')
              message: the name must begin with a letter and have no dots, because it names a Service
            - rule: "!self.metadata.name.endsWith('-headless')"
              message: the name must not end in -headless, which is reserved for the Services of other clusters
            - rule: >-
                !isQuantity(self.spec.storage.size) ||
                !quantity(self.spec.storage.size).isLessThan(quantity(oldSelf.spec.storage.size)) ||
                has(oldSelf.status) && has(oldSelf.status.volumeBytes) &&
                quantity(self.spec.storage.size).asApproximateFloat() >= double(oldSelf.status.volumeBytes)
              fieldPath: .spec.storage.size
              message: volumes cannot shrink
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              description: The desired state.
              type: object
              required: [image]
              x-kubernetes-validations:
                - rule: "!has(self.restoreFrom) || has(oldSelf.restoreFrom)"
                  message: restoreFrom applies only at creation; restore into a new SkeinCluster
                - rule: "!has(self.standbyOf) || has(oldSelf.standbyOf)"
                  message: an existing cluster cannot become a standby; create a new SkeinCluster
                - rule: "!(has(self.standbyOf) && has(self.restoreFrom))"
                  message: standbyOf and restoreFrom exclude each other
                - rule: "!(has(self.standbyOf) && has(self.backup))"
                  message: a standby has no backup; promote it, then replace standbyOf with backup
                - rule: "!(has(self.backup) && has(self.restoreFrom)) || self.backup.url != self.restoreFrom.url"
                  message: backup.url must differ from restoreFrom.url, because each cluster needs its own archive
              properties:
                replicas:
                  description: The number of nodes. The number of copies is the directive replication-factor.
                  type: integer
                  format: int32
                  default: 3
                  minimum: 3
                  maximum: 64
                image:
                  description: The nodes' image. A change restarts one node at a time.
                  type: string
                  maxLength: 512
                  pattern: ^\S+$
                resources:
                  description: Each node's compute resources. A change restarts one node at a time.
                  type: object
                  properties:
                    requests:
                      description: As the requests of a container.
                      type: object
                      additionalProperties:
                        x-kubernetes-int-or-string: true
                        pattern: ^[0-9]+(\.[0-9]+)?([mkMGTP]|[KMGTP]i)?$
                    limits:
                      description: As the limits of a container.
                      type: object
                      additionalProperties:
                        x-kubernetes-int-or-string: true
                        pattern: ^[0-9]+(\.[0-9]+)?([mkMGTP]|[KMGTP]i)?$
                storage:
                  description: Each node's volume.
                  type: object
                  default: {}
                  x-kubernetes-validations:
                    - rule: >-
                        has(self.storageClassName) == has(oldSelf.storageClassName) &&
                        (!has(self.storageClassName) || self.storageClassName == oldSelf.storageClassName)
                      message: storageClassName is immutable
                  properties:
                    size:
                      description: It can grow if the storage class allows that, but not fall below status.volumeBytes.
                      type: string
                      default: 10Gi
                      maxLength: 16
                      x-kubernetes-validations:
                        - rule: self.matches('^[1-9][0-9]{0,5}([.][0-9]{1,3})?[MGT]i?$')
                          message: must be a size such as 500Mi, 10Gi or 1.5Ti
                    storageClassName:
                      description: The storage class, if not the default one. Immutable.
                      type: string
                      maxLength: 253
                    whenDeleted:
                      description: What happens to the volumes when the SkeinCluster is deleted.
                      type: string
                      enum: [Retain, Delete]
                      default: Retain
                config:
                  description: Directives of skein.conf. Quote numbers, "yes" and "no".
                  type: object
                  maxProperties: 200
                  additionalProperties:
                    type: string
                    maxLength: 4096
                    x-kubernetes-validations:
                      - rule: "!self.matches('[[:cntrl:]]')"
                        message: must be one line, without control characters
                  x-kubernetes-validations:
                    - rule: self.all(name, name.matches('^[a-z][-a-z0-9]*$'))
                      message: names of directives have only lowercase letters, digits and hyphens
                    - rule: "!('zone' in self)"
                      message: zone is reserved; it comes from the labels of the Kubernetes node
                    - rule: "!('region' in self)"
                      message: region is reserved; it comes from the labels of the Kubernetes node
                    - rule: "!('import-mode' in self)"
                      message: import-mode is reserved; skein import sets it
                    - rule: "!('eviction-hold' in self)"
                      message: eviction-hold is reserved; skein restore sets it
                    - rule: "!('bind' in self)"
                      message: bind is reserved; the operator manages the addresses
                    - rule: "!('protected-mode' in self)"
                      message: protected-mode is reserved; the operator manages the addresses
                    - rule: "!('port' in self)"
                      message: port is reserved; the operator manages the addresses
                    - rule: "!('cluster-port' in self)"
                      message: cluster-port is reserved; the operator manages the addresses
                    - rule: "!('http-port' in self)"
                      message: http-port is reserved; the operator manages the addresses
                    - rule: "!('redirect-port' in self)"
                      message: redirect-port is reserved; the operator manages the addresses
                    - rule: "!('cluster-announce-hostname' in self)"
                      message: cluster-announce-hostname is reserved; the operator manages the addresses
                    - rule: "!('cluster-preferred-endpoint-type' in self)"
                      message: cluster-preferred-endpoint-type is reserved; the operator manages the addresses
                    - rule: "!('dir' in self)"
                      message: dir is reserved; the operator manages the files
                    - rule: "!('include' in self)"
                      message: include is reserved; the operator manages the files
                    - rule: "!('node-name' in self)"
                      message: node-name is reserved; the operator manages the members
                    - rule: "!('initial-cluster' in self)"
                      message: initial-cluster is reserved; the operator manages the members
                    - rule: "!('join' in self)"
                      message: join is reserved; the operator manages the members
                    - rule: "!('witness' in self)"
                      message: witness is reserved; the operator manages the members
                    - rule: "!('user' in self)"
                      message: user is reserved; use ACL SETUSER
                    - rule: "!('aclfile' in self)"
                      message: aclfile is reserved; use ACL SETUSER
                    - rule: "!('acl-reset' in self)"
                      message: acl-reset is reserved; use ACL SETUSER
                    - rule: "!('archive-url' in self)"
                      message: archive-url is reserved; use spec.backup
                    - rule: "!('etcd-port' in self)"
                      message: etcd-port is reserved; use spec.etcdTenants
                    - rule: "!('etcd-tenant' in self)"
                      message: etcd-tenant is reserved; use spec.etcdTenants
                    - rule: "!('cluster-version-hold' in self)"
                      message: cluster-version-hold is reserved; use spec.holdVersion
                    - rule: "!('requirepass' in self)"
                      message: requirepass is reserved; use spec.secrets
                    - rule: "!('cluster-secret-file' in self)"
                      message: cluster-secret-file is reserved; use spec.secrets
                    - rule: "!('cluster-insecure' in self)"
                      message: cluster-insecure is reserved; use spec.secrets
                    - rule: "!('encryption-key-file' in self)"
                      message: encryption-key-file is reserved; use spec.secrets
                    - rule: "!('tls-port' in self)"
                      message: tls-port is reserved; use spec.secrets.tlsSecret
                    - rule: "!('tls-redirect-port' in self)"
                      message: tls-redirect-port is reserved; use spec.secrets.tlsSecret
                    - rule: "!('tls-auth-clients' in self)"
                      message: tls-auth-clients is reserved; use spec.secrets.tlsSecret
                    - rule: "!('tls-cluster' in self)"
                      message: tls-cluster is reserved; use spec.secrets.tlsSecret
                    - rule: "!('tls-cert-file' in self)"
                      message: tls-cert-file is reserved; use spec.secrets.tlsSecret
                    - rule: "!('tls-key-file' in self)"
                      message: tls-key-file is reserved; use spec.secrets.tlsSecret
                    - rule: "!('tls-ca-cert-file' in self)"
                      message: tls-ca-cert-file is reserved; use spec.secrets.tlsSecret
                    - rule: "!('http-tls' in self)"
                      message: http-tls is reserved; use spec.secrets.tlsSecret
                    - rule: "!('etcd-tls' in self)"
                      message: etcd-tls is reserved; use spec.secrets.tlsSecret
                    - rule: "!('standby-of' in self)"
                      message: standby-of is reserved; use spec.standbyOf
                secrets:
                  description: Secrets in the same namespace.
                  type: object
                  default: {}
                  x-kubernetes-validations:
                    - rule: has(self.tlsSecret) == has(oldSelf.tlsSecret)
                      message: TLS cannot be turned on or off after creation
                    - rule: has(self.encryptionKeySecret) == has(oldSelf.encryptionKeySecret)
                      message: encryption cannot be turned on or off after creation
                  properties:
                    passwordSecret:
                      description: A Secret with the clients' password under the key password. Generated if omitted.
                      type: string
                      maxLength: 253
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    tlsSecret:
                      description: A Secret with tls.crt, tls.key and ca.crt. Turns on TLS.
                      type: string
                      maxLength: 253
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    encryptionKeySecret:
                      description: A Secret whose encryption.key encrypts the volumes and the archive.
                      type: string
                      maxLength: 253
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    rotation:
                      description: Any new value, such as today's date, rotates the generated secrets.
                      type: string
                      maxLength: 63
                    passwordGraceSeconds:
                      description: How long the previous password stays valid after a change.
                      type: integer
                      minimum: 0
                      maximum: 2592000
                      default: 300
                podTemplate:
                  description: Merged over the operator's pod template. A change restarts one node at a time.
                  type: object
                  properties:
                    metadata:
                      description: Additional labels and annotations.
                      type: object
                      properties:
                        labels: {type: object, additionalProperties: {type: string}}
                        annotations: {type: object, additionalProperties: {type: string}}
                    spec:
                      description: Part of a PodSpec. The node's container is named skein.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                service:
                  description: The Service for clients.
                  type: object
                  default: {}
                  properties:
                    type:
                      description: How the Service is exposed.
                      type: string
                      enum: [ClusterIP, NodePort, LoadBalancer]
                      default: ClusterIP
                    annotations:
                      description: The Service's annotations.
                      type: object
                      additionalProperties: {type: string}
                etcdTenants:
                  description: The keyspaces of the etcd API, each on its own port.
                  type: array
                  maxItems: 64
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  x-kubernetes-validations:
                    - rule: self.all(a, self.exists_one(b, a.port == b.port))
                      message: each tenant needs its own port
                  items:
                    type: object
                    required: [name, port]
                    properties:
                      name:
                        description: The tenant's name.
                        type: string
                        maxLength: 64
                        pattern: ^[-_.a-z0-9]+$
                      port:
                        description: Its port on the pods and on the Service.
                        type: integer
                        minimum: 1024
                        maximum: 65535
                        x-kubernetes-validations:
                          - rule: "!(self in [6379, 6380, 8081, 16379])"
                            message: ports 6379, 6380, 8081 and 16379 are reserved
                backup:
                  description: Archives every write continuously. The place must be empty at first.
                  type: object
                  required: [url]
                  properties:
                    url:
                      description: The archive, as s3://BUCKET/PREFIX or as file:///PATH on a shared volume.
                      type: string
                      maxLength: 1024
                      x-kubernetes-validations:
                        - rule: self.matches('^(s3://|file:///)[!-~]+$')
                          message: must be s3://BUCKET/PREFIX or file:///PATH, without spaces
                    credentialsSecret:
                      description: A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                      type: string
                      maxLength: 253
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                restoreFrom:
                  description: Creates the cluster from an archive. Has no effect once the cluster exists.
                  type: object
                  required: [url]
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: restoreFrom is immutable; restore into a new SkeinCluster
                  properties:
                    url:
                      description: The archive, as s3://BUCKET/PREFIX or as file:///PATH on a shared volume.
                      type: string
                      maxLength: 1024
                      x-kubernetes-validations:
                        - rule: self.matches('^(s3://|file:///)[!-~]+$')
                          message: must be s3://BUCKET/PREFIX or file:///PATH, without spaces
                    credentialsSecret:
                      description: A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                      type: string
                      maxLength: 253
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    time:
                      description: A time in RFC 3339, or a point from `skein archive list`. The latest if omitted.
                      type: string
                      maxLength: 64
                      x-kubernetes-validations:
                        - rule: >-
                            self.matches(r'^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[-+]\d\d:\d\d)$')
                            || self.matches(r'^[a-z]+(-\d+)+$')
                          message: must be a time such as 2026-12-18T09:30:00Z, or a point such as flushall-1-812
                standbyOf:
                  description: Makes a new cluster a read-only follower of an archive, until `skein promote`.
                  type: object
                  required: [url]
                  x-kubernetes-validations:
                    - rule: self.url == oldSelf.url
                      message: standbyOf.url is immutable; create a new standby
                  properties:
                    url:
                      description: The archive, as s3://BUCKET/PREFIX or as file:///PATH on a shared volume.
                      type: string
                      maxLength: 1024
                      x-kubernetes-validations:
                        - rule: self.matches('^(s3://|file:///)[!-~]+$')
                          message: must be s3://BUCKET/PREFIX or file:///PATH, without spaces
                    credentialsSecret:
                      description: A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                      type: string
                      maxLength: 253
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                networkPolicy:
                  description: A NetworkPolicy that admits only the nodes, the operator and the clients.
                  type: object
                  properties:
                    enabled: {description: Whether to create it., type: boolean, default: false}
                    from:
                      description: The clients, as NetworkPolicyPeers. All pods of the namespace if omitted.
                      type: array
                      minItems: 1
                      items: {type: object, x-kubernetes-preserve-unknown-fields: true}
                podMonitor:
                  description: A PodMonitor for the Prometheus Operator.
                  type: object
                  properties:
                    enabled: {description: Whether to create it., type: boolean, default: false}
                    labels:
                      description: The labels by which Prometheus selects it.
                      type: object
                      additionalProperties: {type: string}
                holdVersion:
                  description: Keeps the cluster version during an upgrade, so that the previous image still starts.
                  type: boolean
                  default: false
                paused:
                  description: Stops the operator from changing anything but the status. The nodes keep serving.
                  type: boolean
                  default: false
            status:
              description: What the operator last observed.
              type: object
              properties:
                observedGeneration: {description: The generation that this describes., type: integer, format: int64}
                clusterID: {description: Set once the cluster is founded., type: string}
                sourceIgnored: {description: Retained volumes overrode restoreFrom or standbyOf., type: boolean}
                replicas: {description: The number of pods., type: integer}
                readyReplicas: {description: The number of nodes that serve., type: integer}
                volumeBytes: {description: The smallest request of a bound claim., type: integer, format: int64}
                selector: {description: The label selector of the pods., type: string}
                health: {description: The health as in `skein status`., type: string}
                version: {description: The version that the nodes run., type: string}
                archiveLag: {description: The age of the oldest write that the archive lacks., type: string}
                lastBackup: {description: The time of the last base backup., type: string, format: date-time}
                members:
                  description: The cluster's members.
                  type: array
                  items:
                    type: object
                    properties:
                      name: {type: string}
                      state: {type: string}
                standby: {description: "A standby's state, or promoted.", type: string}
                disruption:
                  description: The one node that the operator is restarting, removing or replacing.
                  type: object
                  properties:
                    kind: {type: string}
                    ordinal: {type: integer}
                    uid: {type: string}
                settings:
                  description: The run-time directives that the operator manages.
                  type: object
                  additionalProperties:
                    type: object
                    properties:
                      value: {type: string}
                      effective: {type: string}
                      refusal: {type: string}
                conditions:
                  description: Available, Progressing, Degraded and BackupSucceeded.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status]
                    properties:
                      type: {type: string}
                      status: {type: string, enum: ["True", "False", Unknown]}
                      reason: {type: string}
                      message: {type: string}
                      observedGeneration: {type: integer, format: int64}
                      lastTransitionTime: {type: string, format: date-time}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: skein-operator
  labels:
    app.kubernetes.io/name: skein-operator
    app.kubernetes.io/version: "0.2.0"
  namespace: skein-system
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: skein-operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: skein-operator
    spec:
      serviceAccountName: skein-operator
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: skein:0.2.0
          imagePullPolicy: IfNotPresent
          command: [skein-operator]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            requests:
              cpu: 50m
              memory: 128Mi
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: skein-operator
  labels:
    app.kubernetes.io/name: skein-operator
    app.kubernetes.io/version: "0.2.0"
  namespace: skein-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: skein-operator
  labels:
    app.kubernetes.io/name: skein-operator
    app.kubernetes.io/version: "0.2.0"
rules:
  # It patches only the finalizer, for whenDeleted: Delete.
  - apiGroups: [skein.dev]
    resources: [skeinclusters]
    verbs: [get, list, patch]
  - apiGroups: [skein.dev]
    resources: [skeinclusters/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [configmaps, services]
    verbs: [get, create, patch]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch, delete]
  # Volume growth recreates the StatefulSet, whose claim templates are immutable.
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, create, patch, delete]
  - apiGroups: [""]
    resources: [pods, persistentvolumeclaims]
    verbs: [list, patch, delete]
  - apiGroups: [""]
    resources: [pods/eviction, events]
    verbs: [create]
  # For the labels of zone, region and host.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, create, patch]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, create, patch, delete]
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors]
    verbs: [get, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: skein-operator
  labels:
    app.kubernetes.io/name: skein-operator
    app.kubernetes.io/version: "0.2.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: skein-operator
subjects:
  - kind: ServiceAccount
    name: skein-operator
    namespace: skein-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: skein-operator
  labels:
    app.kubernetes.io/name: skein-operator
    app.kubernetes.io/version: "0.2.0"
  namespace: skein-system
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: skein-operator
  labels:
    app.kubernetes.io/name: skein-operator
    app.kubernetes.io/version: "0.2.0"
  namespace: skein-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: skein-operator
subjects:
  - kind: ServiceAccount
    name: skein-operator
    namespace: skein-system
