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
        # Set to false on a pod before its node is removed, which takes it out of the clients' Service.
        skein.dev/serving: "true"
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
      {{- include "skein.pod" . | nindent 6 }}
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
