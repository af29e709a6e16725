{{- $name := include "skein.fullname" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-headless
  replicas: {{ .Values.replicaCount }}
  # All at once: the cluster is founded when all members are up, and no node serves before.
  podManagementPolicy: Parallel
  # Let a node stay ready for a moment before the next one is restarted.
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "skein.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "skein.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # Restarts the nodes when their configuration changes.
        checksum/config: {{ include (print $.Template.BasePath "/configmap.yaml") . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      {{- with .Values.serviceAccount.name }}
      serviceAccountName: {{ . }}
      {{- end }}
      enableServiceLinks: false
      # Beyond stopWaitSeconds: five seconds for preStop, three for the node, the rest for slow disks.
      terminationGracePeriodSeconds: {{ add 40 .Values.stopWaitSeconds }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{- toYaml . | nindent 10 }}
          labelSelector:
            matchLabels:
              {{- include "skein.selectorLabels" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      containers:
        - name: skein
          image: {{ with .Values.image.registry }}{{ . }}/{{ end }}{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          args:
            - --node-name
            - $(NAME)
            - --initial-cluster
            - {{ include "skein.members" . }}
          ports:
            - name: resp
              containerPort: 6379
            - name: peers
              containerPort: 16379
            {{- if .Values.httpPort }}
            - name: http
              containerPort: {{ .Values.httpPort }}
            {{- end }}
            {{- range .Values.etcdPorts }}
            - name: etcd-{{ . }}
              containerPort: {{ . }}
            {{- end }}
          startupProbe:
            exec:
              command: [redis-cli, ping]
            {{- toYaml .Values.startupProbe | nindent 12 }}
          livenessProbe:
            exec:
              command: [redis-cli, ping]
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          readinessProbe:
            exec:
              command: [serves]
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          lifecycle:
            preStop:
              exec:
                # A node that is ready may still be catching up, so wait until the cluster can spare this one.
                # Meanwhile the service stops to send it clients.
                command: [sh, -c, "skein status --wait --timeout {{ .Values.stopWaitSeconds }}; sleep 5"]
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: data
              mountPath: /data
            - name: config
              mountPath: /etc/skein
            - name: secret
              mountPath: /secret
              readOnly: true
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}
        - name: secret
          secret:
            secretName: {{ .Values.clusterSecret.existingSecret | default $name }}
            defaultMode: 288  # 0440
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          {{- toYaml .Values.dataStorage.accessModes | nindent 10 }}
        {{- with .Values.dataStorage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.dataStorage.requestedSize }}
