{{- if not .Values.founded }}
{{- $name := printf "%s-founding" (include "skein.fullname" .) }}
# Each node adds its name here before it serves clients, and founds no cluster afterwards. The chart sets no data, so
# that an upgrade keeps the names.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  # Without a namespace, it is that of the binding.
  - kind: ServiceAccount
    name: {{ .Values.serviceAccount.name | default "default" }}
{{- end }}
