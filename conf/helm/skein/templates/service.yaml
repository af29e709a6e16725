# For clients: any node that serves.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "skein.fullname" . }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "skein.selectorLabels" . | nindent 4 }}
    skein.dev/serving: "true"
  ports:
    - name: resp
      port: {{ .Values.service.port }}
      targetPort: resp
    {{- if .Values.httpPort }}
    - name: http
      port: {{ .Values.httpPort }}
      targetPort: http
    {{- end }}
    {{- range .Values.etcdPorts }}
    - name: etcd-{{ . }}
      port: {{ . }}
      targetPort: etcd-{{ . }}
    {{- end }}
---
# Gives each node a name that stays when its pod gets another address. The nodes must find each other before they serve.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "skein.fullname" . }}-headless
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "skein.selectorLabels" . | nindent 4 }}
  ports:
    - name: resp
      port: 6379
    - name: peers
      port: 16379
