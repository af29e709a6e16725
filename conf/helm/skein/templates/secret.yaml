{{- if not .Values.clusterSecret.existingSecret }}
{{- $name := include "skein.fullname" . }}
{{- $old := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
data:
  {{- /* An upgrade keeps the secret: nodes with different ones cannot talk. */}}
  cluster.secret: {{ dig "data" "cluster.secret" (randAlphaNum 64 | sha256sum | b64enc) $old | quote }}
{{- end }}
