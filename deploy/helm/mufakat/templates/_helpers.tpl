{{- /* The name ignores an alias. Otherwise an upgrade of an old installation would rename the StatefulSet, and leave its volumes behind. */ -}}
{{- define "mufakat.name" -}}
{{- $suffix := .Values.nameOverride | default "mufakat" -}}
{{- $name := .Values.fullnameOverride | default (contains $suffix .Release.Name | ternary .Release.Name (print .Release.Name "-" $suffix)) -}}
{{- /* A CronJob's name has at most 52 characters, and ours ends in `-backup`. */ -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,43}[a-z0-9])?$" $name) -}}
{{- fail (printf "The name %q must begin with a letter, and have at most 45 lowercase letters, digits and hyphens. Set fullnameOverride." $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- /* Refuses two copies of this chart with one name. `.Release` is the only map that the subcharts of a release share. */ -}}
{{- define "mufakat.reserveName" -}}
{{- $name := include "mufakat.name" . -}}
{{- $key := print "mufakat/" $name -}}
{{- with get .Release $key -}}
{{- fail (printf "The subcharts %s and %s would both name their objects %s. Give nameOverride to the one that is not installed yet, or to both if both are new. If the release's name contains that nameOverride, give fullnameOverride." $.Chart.Name . $name) -}}
{{- end -}}
{{- $_ := set .Release $key .Chart.Name -}}
{{- end -}}

{{- /* A StatefulSet's selector cannot change, so it has only the label that the manifests of earlier releases had. */ -}}
{{- define "mufakat.selector" -}}
{ app.kubernetes.io/name: {{ include "mufakat.name" . }} }
{{- end -}}

{{- /* Takes the root, the suffix of the name label, and maps of further labels, of which a later one wins. */ -}}
{{- define "mufakat.labels" -}}
{{- $root := first . -}}
{{- $labels := dict "app.kubernetes.io/instance" $root.Release.Name -}}
{{- range prepend (rest (rest .)) $root.Values.commonLabels -}}
{{- $labels = mergeOverwrite $labels (. | default dict) -}}
{{- end -}}
{{- set $labels "app.kubernetes.io/name" (print (include "mufakat.name" $root) (index . 1)) | toYaml -}}
{{- end -}}

{{- /* Takes the root, the suffix of the object's name, and optionally further labels. */ -}}
{{- define "mufakat.metadata" -}}
{{- $root := first . -}}
{{- $suffix := index . 1 -}}
{{- $chart := print $root.Chart.Name "-" $root.Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." -}}
{{- $helm := dict "app.kubernetes.io/managed-by" $root.Release.Service "helm.sh/chart" $chart -}}
{{- /* A restore deletes the claims that have the nodes' label, so the backups need another. */ -}}
{{- $labelSuffix := hasPrefix "-backup" $suffix | ternary "-backup" "" -}}
{{- $labels := include "mufakat.labels" (list $root $labelSuffix $helm) | fromYaml -}}
{{- range rest (rest .) -}}
{{- $labels = mergeOverwrite $labels (. | default dict) -}}
{{- end -}}
metadata:
  name: {{ include "mufakat.name" $root }}{{ $suffix }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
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
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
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

{{- /* The value `affinity`, with the rule of `spread.machines` added to it. */ -}}
{{- define "mufakat.affinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy -}}
{{- $spread := .Values.spread.machines -}}
{{- if ne $spread "none" -}}
{{- $rule := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "mufakat.selector" . | fromYaml)) -}}
{{- if eq $spread "preferred" }}{{ $rule = dict "weight" 100 "podAffinityTerm" $rule }}{{ end -}}
{{- $field := print $spread "DuringSchedulingIgnoredDuringExecution" -}}
{{- $rules := $affinity.podAntiAffinity | default dict -}}
{{- $_ := set $affinity "podAntiAffinity" (set $rules $field (append (get $rules $field | default list) $rule)) -}}
{{- end -}}
{{- with $affinity }}{{ toYaml . }}{{ end -}}
{{- end -}}

{{- /*
Takes a probe's value and its defaults. The defaults are not in values.yaml, because
`helm upgrade --reuse-values` uses that file of the earlier chart.
*/ -}}
{{- define "mufakat.probeTimes" -}}
{{- mergeOverwrite (last .) (first . | default dict) | toYaml -}}
{{- end -}}

{{- define "mufakat.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ .size }} }
{{- end -}}
