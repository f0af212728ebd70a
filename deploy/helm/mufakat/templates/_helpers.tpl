{{- define "mufakat.name" -}}
{{- $name := .Values.fullnameOverride | default (contains "mufakat" .Release.Name | ternary .Release.Name (print .Release.Name "-mufakat")) -}}
{{- /* A CronJob's name has at most 52 characters, and ours ends in `-backup`. */ -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,43}[a-z0-9])?$" $name) -}}
{{- fail (printf "The name %q must begin with a letter, and have at most 45 lowercase letters, digits and hyphens. Set fullnameOverride." $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- /* A StatefulSet's selector cannot change, so it has only the label that the manifests of earlier releases had. */ -}}
{{- define "mufakat.selector" -}}
{ app.kubernetes.io/name: {{ include "mufakat.name" . }} }
{{- end -}}

{{- /* Takes the root and the suffix of the object's name. It ends with the labels, so that a caller can add some. */ -}}
{{- define "mufakat.metadata" -}}
{{- $root := first . -}}
{{- $name := include "mufakat.name" $root -}}
metadata:
  name: {{ $name }}{{ last . }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels:
    {{- /* A restore deletes the claims that have the nodes' label, so the backups need another. */}}
    app.kubernetes.io/name: {{ $name }}{{ if hasPrefix "-backup" (last .) }}-backup{{ end }}
    app.kubernetes.io/instance: {{ $root.Release.Name | quote }}
    app.kubernetes.io/managed-by: {{ $root.Release.Service }}
{{- end -}}

{{- /* The pods' template lists the founders and not the replicas, so that scaling restarts no pod. */ -}}
{{- define "mufakat.founders" -}}
{{- $installed := lookup "v1" "Service" .Release.Namespace (print (include "mufakat.name" .) "-nodes") -}}
{{- $founders := .Values.founders | default (dig "metadata" "annotations" "mufakat/founders" .Values.replicas $installed) | int -}}
{{- if eq $founders 0 }}{{ fail "A new cluster needs at least one node. Set replicas or founders." }}{{ end -}}
{{- if and (eq $founders 1) (gt (int .Values.replicas) 1) -}}
{{- fail "A cluster with one founder cannot grow: after a lost volume, that pod would begin a second cluster. Restore a backup into a new installation with three replicas." -}}
{{- end -}}
{{- $founders -}}
{{- end -}}

{{- define "mufakat.scheme" -}}
{{ if .Values.insecure }}http{{ else }}https{{ end }}
{{- end -}}

{{- /* The fields that all pods share. */ -}}
{{- define "mufakat.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ dict $field $value | toYaml }}
{{- end }}
{{- end }}
{{- end -}}

{{- /* The fields that all containers share. */ -}}
{{- define "mufakat.container" -}}
image: {{ compact (list (print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion)) .Values.image.digest) | join "@" | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
{{- end -}}

{{- define "mufakat.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ .size }} }
{{- end -}}
