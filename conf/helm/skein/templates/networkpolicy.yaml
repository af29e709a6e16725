{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "skein.fullname" . }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "skein.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "skein.selectorLabels" . | nindent 14 }}
      ports:
        - port: peers
        - port: resp
    - from:
        {{- toYaml .Values.networkPolicy.from | nindent 8 }}
      ports:
        - port: resp
        {{- if .Values.httpPort }}
        - port: http
        {{- end }}
        {{- range .Values.etcdPorts }}
        - port: etcd-{{ . }}
        {{- end }}
{{- end }}
