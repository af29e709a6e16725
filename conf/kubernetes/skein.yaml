# Rendered from the Helm chart in conf/helm/skein: scripts/test deployment render
# Make the nodes' secret first:
#   kubectl create secret generic skein --from-literal=cluster.secret="$(openssl rand -hex 32)"
apiVersion: v1
kind: ConfigMap
metadata:
  name: skein
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.1.0"
data:
  skein.conf: |
    bind *
    protected-mode no
    dir /data
    cluster-secret-file /secret/cluster.secret
    http-port 8081
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: skein
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
    app.kubernetes.io/version: "0.1.0"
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
    app.kubernetes.io/version: "0.1.0"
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
    app.kubernetes.io/version: "0.1.0"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: skein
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
    app.kubernetes.io/version: "0.1.0"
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
    app.kubernetes.io/version: "0.1.0"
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
        app.kubernetes.io/version: "0.1.0"
      annotations:
        # Restarts the nodes when their configuration changes.
        checksum/config: 0b2a688926c3e7394a46b593df0f79c5f8868dcb392482e79c11b2900d91f1f8
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Beyond stopWaitSeconds: five seconds for preStop, three for the node, the rest for slow disks.
      terminationGracePeriodSeconds: 340
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        -
          maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: skein
              app.kubernetes.io/instance: skein
        -
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: skein
              app.kubernetes.io/instance: skein
      containers:
        - name: skein
          image: skein:0.1.0
          imagePullPolicy: IfNotPresent
          env:
            - name: NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          args:
            - --node-name
            - $(NAME)
            - --initial-cluster
            - skein-0=skein-0.skein-headless.$(NAMESPACE).svc:16379,skein-1=skein-1.skein-headless.$(NAMESPACE).svc:16379,skein-2=skein-2.skein-headless.$(NAMESPACE).svc:16379
          ports:
            - name: resp
              containerPort: 6379
            - name: peers
              containerPort: 16379
            - name: http
              containerPort: 8081
          startupProbe:
            exec:
              command: [redis-cli, ping]
            failureThreshold: 720
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            exec:
              command: [redis-cli, ping]
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 10
          readinessProbe:
            exec:
              command: [serves]
            failureThreshold: 2
            periodSeconds: 5
            timeoutSeconds: 6
          lifecycle:
            preStop:
              exec:
                # A node that is ready may still be catching up, so wait until the cluster can spare this one.
                # Meanwhile the service stops to send it clients.
                command: [sh, -c, "skein status --wait --timeout 300; sleep 5"]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: data
              mountPath: /data
            - name: config
              mountPath: /etc/skein
            - name: secret
              mountPath: /secret
              readOnly: true
      volumes:
        - name: config
          configMap:
            name: skein
        - name: secret
          secret:
            secretName: skein
            defaultMode: 288  # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 10Gi
