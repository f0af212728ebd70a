{{- /* The fields of a step that talks to the cluster. */ -}}
{{- define "mufakat.backupStep" -}}
{{- $name := include "mufakat.name" . -}}
{{- $urls := list -}}
{{- range until (max 1 .Values.replicas | int) -}}
{{- $urls = append $urls (printf "%s://%s-%d.%s-nodes:8001" (include "mufakat.scheme" $) $name . $name) -}}
{{- end -}}
{{ include "mufakat.container" . }}
resources: {{- toYaml .Values.backup.resources | nindent 2 }}
env:
  - name: MUFAKAT_URL
    value: {{ join "," $urls | quote }}
  {{- if .Values.backup.withoutRedis }}
  - { name: MUFAKAT_BACKUP_WITHOUT_REDIS, value: "true" }
  {{- end }}
  {{- if not .Values.insecure }}
  - { name: MUFAKAT_CA, value: /etc/mufakat/ca.pem }
  - { name: MUFAKAT_TOKEN_FILE, value: /etc/mufakat/backup.token }
  {{- end }}
volumeMounts:
  - { name: backups, mountPath: /backups }
  {{- if .Values.backup.recipients }}
  - { name: scratch, mountPath: /scratch }
  {{- end }}
  {{- if not .Values.insecure }}
  - { name: keys, mountPath: /etc/mufakat, readOnly: true }
  {{- end }}
{{- end -}}

{{- /* The operator's own container. It sees only the new backup, and none of the cluster's keys. */ -}}
{{- define "mufakat.backupCopy" -}}
{{- $own := .Values.backup.copy | deepCopy -}}
{{- $outbox := dict "name" "backups" "mountPath" "/outbox" "subPath" "outbox" "readOnly" true -}}
{{- $_ := set $own "volumeMounts" (append ($own.volumeMounts | default list) $outbox) -}}
{{- $defaults := dict "securityContext" .Values.securityContext "resources" .Values.backup.resources -}}
{{- mergeOverwrite (deepCopy $defaults) (omit $own "name") | toYaml -}}
{{- end -}}

{{- /* The fields of a container that only reads backups. */ -}}
{{- define "mufakat.backupReader" -}}
{{ include "mufakat.container" . }}
resources: {{- toYaml .Values.backup.resources | nindent 2 }}
volumeMounts:
  - { name: backups, mountPath: /backups, readOnly: true }
{{- end -}}

{{- /* The pods of the backup run on the same kind of machine as the nodes, but need not avoid other pods. */ -}}
{{- define "mufakat.backupPod" -}}
{{ include "mufakat.pod" . }}
{{- with pick (.Values.affinity | default dict) "nodeAffinity" }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- if .Values.backup.enabled -}}
{{- $name := print (include "mufakat.name" .) "-backup" -}}
{{- $recipients := .Values.backup.recipients -}}
{{- if and .Values.redis.queues (not .Values.backup.withoutRedis) -}}
{{- fail "The backups would lack the queues, which are in Redis. Back up Redis yourself, and set backup.withoutRedis." -}}
{{- end -}}
{{- $postQuantum := regexFindAll "(?m)^age1(tag)?pq1" (join "\n" $recipients) -1 -}}
{{- if and $postQuantum (lt (len $postQuantum) (len $recipients)) -}}
{{- fail "backup.recipients has post-quantum and classic keys, and a quantum computer could open a backup with a classic one. Use one kind." -}}
{{- end -}}
{{- $isStaged := or $recipients .Values.backup.copy -}}
{{- /* A clear file that will be encrypted never touches the volume. */ -}}
{{- $new := ternary "/scratch/new.backup" "/backups/new.backup" (not (empty $recipients)) -}}
{{- with $recipients -}}
apiVersion: v1
kind: ConfigMap
{{ include "mufakat.metadata" (list $ "-backup") }}
data:
  recipients.txt: {{ join "\n" . | quote }}
---
{{ end -}}
apiVersion: v1
kind: PersistentVolumeClaim
{{ include "mufakat.metadata" (list . "-backup") }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "mufakat.claim" .Values.backup.storage | nindent 2 }}
---
apiVersion: batch/v1
kind: CronJob
{{ include "mufakat.metadata" (list . "-backup") }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  timeZone: {{ quote .Values.backup.timeZone }}
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 43200
  jobTemplate:
    spec:
      backoffLimit: 3
      # Otherwise a run that hangs would block all later ones.
      activeDeadlineSeconds: 7200
      template:
        metadata:
          # The network policy admits clients. With the nodes' own name, their service would send requests here.
          labels: {{- include "mufakat.labels" (list . "-backup" (dict "mufakat-client" "true") .Values.backup.podLabels) | nindent 12 }}
          {{- with .Values.backup.podAnnotations }}
          annotations: {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          # A retry is a new pod, which begins with the first step.
          restartPolicy: Never
          {{- $account := dict "serviceAccountName" (.Values.backup.serviceAccountName | default .Values.serviceAccountName) }}
          {{- include "mufakat.backupPod" (dict "Values" (merge $account (deepCopy .Values))) | nindent 10 }}
          # The image has no shell, so each step is a container. Only the last one deletes old backups and tells the
          # cluster of the new one.
          initContainers:
            - name: download
              args: [backup, {{ $new }}, --force, --unconfirmed]
              {{- include "mufakat.backupStep" . | nindent 14 }}
            - name: check
              args: [restore, {{ $new }}, --check]
              {{- include "mufakat.backupReader" . | nindent 14 }}
              {{- if $recipients }}
                - { name: scratch, mountPath: /scratch, readOnly: true }
              {{- end }}
            {{- if $isStaged }}
            - name: stage
              args: [backups, stage, {{ $new }}, /backups{{ if $recipients }}, --recipients, /recipients/recipients.txt{{ end }}]
              {{- include "mufakat.container" . | nindent 14 }}
              resources: {{- toYaml .Values.backup.resources | nindent 16 }}
              volumeMounts:
                - { name: backups, mountPath: /backups }
                {{- if $recipients }}
                - { name: scratch, mountPath: /scratch, readOnly: true }
                - { name: recipients, mountPath: /recipients, readOnly: true }
                {{- end }}
            {{- end }}
            {{- if .Values.backup.copy }}
            - name: copy
              {{- include "mufakat.backupCopy" . | nindent 14 }}
            {{- end }}
          containers:
            - name: confirm
              args: [backup, {{ $new }}, --confirm, --keep, {{ quote .Values.backup.keep }}{{ if $isStaged }}, --in, /backups{{ end }}]
              {{- include "mufakat.backupStep" . | nindent 14 }}
          volumes:
            - { name: backups, persistentVolumeClaim: { claimName: {{ $name }} } }
            {{- if $recipients }}
            - { name: scratch, emptyDir: {} }
            - { name: recipients, configMap: { name: {{ $name }} } }
            {{- end }}
            {{- with .Values.backup.extraVolumes }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            {{- if not .Values.insecure }}
            # 288 is mode 0440. The files belong to root and to the fsGroup.
            - { name: keys, secret: { secretName: {{ .Values.backup.existingSecret | default $name | quote }}, defaultMode: 288 } }
            {{- end }}
---
# Scale this to one pod to list and copy the backups with `kubectl exec`.
apiVersion: apps/v1
kind: Deployment
{{ include "mufakat.metadata" (list . "-backup-files") }}
spec:
  {{- /* Helm 4 refuses an upgrade that would undo a `kubectl scale`. */}}
  replicas: {{ lookup "apps/v1" "Deployment" .Release.Namespace (print $name "-files") | dig "spec" "replicas" 0 }}
  strategy: { type: Recreate }
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }}-files }
  template:
    metadata:
      labels: {{- include "mufakat.labels" (list . "-backup-files" .Values.backup.podLabels) | nindent 8 }}
      {{- with .Values.backup.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "mufakat.backupPod" . | nindent 6 }}
      containers:
        - name: files
          args: [backups, wait]
          workingDir: /backups
          {{- include "mufakat.backupReader" . | nindent 10 }}
      volumes:
        - { name: backups, persistentVolumeClaim: { claimName: {{ $name }} } }
{{- end }}
