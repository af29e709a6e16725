{{/*
The pod's spec: pod.json with the values laid over it. That file is generated from the operator's definition of the pod,
in Sources/Operator/Manifests, and ManifestTests fails if they differ.
*/}}
{{- define "skein.pod" -}}
{{- $name := include "skein.fullname" . }}
{{- $secret := .Values.clusterSecret.existingSecret | default $name }}
{{- $pod := .Files.Get "pod.json" | replace "<name>" $name | replace "<secret>" $secret | fromJson }}
{{- $node := first $pod.containers }}

{{- $image := printf "%s:%v" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) }}
{{- $_ := set $node "image" (list .Values.image.registry $image | compact | join "/") }}
{{- $_ = set $node "imagePullPolicy" .Values.image.pullPolicy }}
{{- $founding := list "--initial-cluster" (include "skein.members" .) }}
{{- $_ = set $node "args" (ternary (list "--join" "yes") $founding .Values.founded) }}
{{- $wait := dict "name" "SKEIN_STOP_WAIT" "value" (.Values.stopWaitSeconds | int | toString) }}
{{- $_ = set $node "env" (concat $node.env (list $wait) (.Values.extraEnv | default list)) }}
{{- $_ = set $node "volumeMounts" (concat $node.volumeMounts (.Values.extraVolumeMounts | default list)) }}
{{- if not .Values.founded }}
{{- $_ = set $node "env" (append $node.env (dict "name" "FOUNDING_CONFIGMAP" "value" (printf "%s-founding" $name))) }}
{{- $_ = set $node "volumeMounts" (append $node.volumeMounts (dict "name" "api" "mountPath" "/run/api")) }}
{{- $token := dict "serviceAccountToken" (dict "path" "token") }}
{{- $authority := dict "configMap" (dict "name" "kube-root-ca.crt") }}
{{- $_ = set $pod "volumes" (append $pod.volumes (dict "name" "api" "projected" (dict "sources" (list $token $authority)))) }}
{{- end }}
{{- with .Values.resources }}{{ $_ = set $node "resources" . }}{{ end }}
{{- with .Values.httpPort }}
{{- $_ = set $node "ports" (append $node.ports (dict "name" "http" "containerPort" .)) }}
{{- end }}
{{- range .Values.etcdPorts }}
{{- $_ = set $node "ports" (append $node.ports (dict "name" (printf "etcd-%v" .) "containerPort" .)) }}
{{- end }}
{{- range $part := list "securityContext" "startupProbe" "livenessProbe" "readinessProbe" }}
{{- range $field, $value := index $.Values $part }}{{ $_ = set (get $node $part) $field $value }}{{ end }}
{{- end }}

{{- range $field, $value := .Values.podSecurityContext }}{{ $_ = set $pod.securityContext $field $value }}{{ end }}
{{- /* Five more seconds for the Service, three for the node, and the rest for slow disks. */}}
{{- $_ = set $pod "terminationGracePeriodSeconds" (add 40 .Values.stopWaitSeconds) }}
{{- $_ = set $pod "volumes" (concat $pod.volumes (.Values.extraVolumes | default list)) }}
{{- with .Values.serviceAccount.name }}{{ $_ = set $pod "serviceAccountName" . }}{{ end }}
{{- range $field := list "imagePullSecrets" "priorityClassName" "affinity" "nodeSelector" "tolerations" "topologySpreadConstraints" }}
{{- with index $.Values $field }}{{ $_ = set $pod $field (deepCopy .) }}{{ end }}
{{- end }}
{{- range $pod.topologySpreadConstraints }}
{{- $_ = set . "labelSelector" (dict "matchLabels" (include "skein.selectorLabels" $ | fromYaml)) }}
{{- end }}
{{- toYaml $pod }}
{{- end }}
