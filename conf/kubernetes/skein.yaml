# Rendered from the Helm chart in conf/helm/skein: scripts/test render
# Make the nodes' secret first:
#   kubectl create secret generic skein --from-literal=cluster.secret="$(openssl rand -hex 32)"
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.2.0"
data:
  skein.conf: |
    include /run/skein/pod.conf
    protected-mode no
    dir /data
    cluster-secret-file /secret/cluster.secret
    http-port 8081
---
# Each node adds its name here before it serves clients, and founds no cluster afterwards. The chart sets no data, so
# that an upgrade keeps the names.
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein-founding
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.2.0"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: skein-founding
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.2.0"
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [skein-founding]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: skein-founding
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.2.0"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: skein-founding
subjects:
  # Without a namespace, it is that of the binding.
  - kind: ServiceAccount
    name: default
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: skein
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.2.0"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: skein
      app.kubernetes.io/instance: skein
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: skein
              app.kubernetes.io/instance: skein
      ports:
        - port: peers
        - port: resp
    - from:
        - podSelector: {}
      ports:
        - port: resp
        - port: http
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: skein
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.2.0"
spec:
  maxUnavailable: 1
  # A node that does not serve may go at any time.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: skein
      app.kubernetes.io/instance: skein
---
# For clients: any node that serves.
apiVersion: v1
kind: Service
metadata:
  name: skein
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.2.0"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    skein.dev/serving: "true"
  ports:
    - name: resp
      port: 6379
      targetPort: resp
    - name: http
      port: 8081
      targetPort: http
---
# Gives each node a name that stays when its pod gets another address. The nodes must find each other before they serve.
apiVersion: v1
kind: Service
metadata:
  name: skein-headless
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.2.0"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
  ports:
    - name: resp
      port: 6379
    - name: peers
      port: 16379
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: skein
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.2.0"
spec:
  serviceName: skein-headless
  replicas: 3
  # All at once: the cluster is founded when all members are up, and no node serves before.
  podManagementPolicy: Parallel
  # Let a node stay ready for a moment before the next one is restarted.
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: skein
      app.kubernetes.io/instance: skein
  template:
    metadata:
      labels:
        app.kubernetes.io/name: skein
        app.kubernetes.io/instance: skein
        app.kubernetes.io/version: "0.2.0"
        # Set to false on a pod before its node is removed, which takes it out of the clients' Service.
        skein.dev/serving: "true"
      annotations:
        # Restarts the nodes when their configuration changes.
        checksum/config: c019b62a711d49e91db9cf6d3650b3cf4d47bb9a585ad66776cd24a8aade6141
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - --initial-cluster
        - skein-0=skein-0.skein-headless.$(NAMESPACE).svc:16379,skein-1=skein-1.skein-headless.$(NAMESPACE).svc:16379,skein-2=skein-2.skein-headless.$(NAMESPACE).svc:16379
        command:
        - skein-pod
        - start
        env:
        - name: NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.name
        - name: NAMESPACE
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: spec.nodeName
        - name: POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        - name: HEADLESS_SERVICE
          value: skein-headless
        - name: SKEIN_STOP_WAIT
          value: "300"
        - name: FOUNDING_CONFIGMAP
          value: skein-founding
        image: skein:0.2.0
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            exec:
              command:
              - skein-pod
              - stop
        livenessProbe:
          exec:
            command:
            - skein-pod
            - live
          failureThreshold: 6
          periodSeconds: 10
          timeoutSeconds: 10
        name: skein
        ports:
        - containerPort: 6379
          name: resp
          protocol: TCP
        - containerPort: 16379
          name: peers
          protocol: TCP
        - containerPort: 8081
          name: http
        readinessProbe:
          exec:
            command:
            - skein-pod
            - ready
          failureThreshold: 2
          periodSeconds: 2
          timeoutSeconds: 10
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          exec:
            command:
            - skein-pod
            - live
          failureThreshold: 1800
          periodSeconds: 2
          timeoutSeconds: 10
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /etc/skein
          name: config
        - mountPath: /secret
          name: secret
        - mountPath: /run/skein
          name: run
        - mountPath: /run/api
          name: api
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 340
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/instance: skein
            app.kubernetes.io/name: skein
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: DoNotSchedule
      - labelSelector:
          matchLabels:
            app.kubernetes.io/instance: skein
            app.kubernetes.io/name: skein
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - configMap:
          name: skein
        name: config
      - name: secret
        secret:
          defaultMode: 288
          secretName: skein
      - emptyDir:
          medium: Memory
        name: run
      - name: api
        projected:
          sources:
          - serviceAccountToken:
              path: token
          - configMap:
              name: kube-root-ca.crt
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 10Gi
