{{- include "mufakat.reserveName" . -}}
{{- $name := include "mufakat.name" . -}}
{{- $selector := include "mufakat.selector" . -}}
{{- $scheme := include "mufakat.scheme" . | upper -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "mufakat.metadata" (list . "") }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # Start all pods together: none becomes ready without a majority.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ $selector }}
  template:
    metadata:
      labels: {{- include "mufakat.labels" (list . "" .Values.podLabels) | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- if .Values.maintenance }}
      # A container's first process misses a SIGTERM that arrives before it has set its handler.
      terminationGracePeriodSeconds: 5
      {{- else }}
      # The wait for a safe stop, and then time to transfer leadership and shut down.
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 30 }}
      {{- end }}
      {{- include "mufakat.pod" . | nindent 6 }}
      {{- with include "mufakat.affinity" . }}
      affinity: {{- nindent 8 . }}
      {{- end }}
      {{- if ne .Values.spread.zones "none" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{ $selector }}
      {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: mufakat
          {{- include "mufakat.container" . | nindent 10 }}
          env: {{- include "mufakat.settings" . | nindent 12 }}
          # While this Secret exists, a pod with an empty volume joins the cluster. Creating it restarts no pod.
          envFrom:
            - secretRef: { name: {{ $name }}-join, optional: true }
          ports:
            - { name: clients, containerPort: 8001 }
            - { name: peers, containerPort: 9001 }
          {{- if .Values.maintenance }}
          args: [backups, wait]
          {{- else }}
          # Keep serving until services and load balancers have dropped the pod. This also gives a process that has only
          # just started the time to set its handler for SIGTERM.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          # A node is live if it answers, even while loading data, and ready if it has a leader. An election must not
          # cause a restart. A hung process ignores SIGTERM, so a failed probe has a shorter grace period than the pod.
          startupProbe:
            httpGet: { path: /healthz, port: clients, scheme: {{ $scheme }} }
            {{- include "mufakat.probeTimes" (list .Values.startupProbe (dict "periodSeconds" 1 "failureThreshold" 120 "terminationGracePeriodSeconds" 20)) | nindent 12 }}
          livenessProbe:
            httpGet: { path: /healthz, port: clients, scheme: {{ $scheme }} }
            {{- include "mufakat.probeTimes" (list .Values.livenessProbe (dict "periodSeconds" 10 "timeoutSeconds" 5 "failureThreshold" 6 "terminationGracePeriodSeconds" 20)) | nindent 12 }}
          readinessProbe:
            httpGet: { path: /readyz, port: clients, scheme: {{ $scheme }} }
            {{- include "mufakat.probeTimes" (list .Values.readinessProbe (dict "periodSeconds" 2 "timeoutSeconds" 2)) | nindent 12 }}
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/mufakat }
            {{- if not .Values.insecure }}
            # The kubelet updates only mounts without a subPath, so a renewal needs the whole volume.
            - { name: keys, mountPath: /etc/mufakat, readOnly: true }
            {{- end }}
            {{- if .Values.ledger.enabled }}
            # A validator must not see the others' keys. A pod without a key gets an empty directory.
            - { name: ledger, mountPath: /etc/mufakat-ledger/secrets.json, subPathExpr: $(MUFAKAT_ID).secrets.json, readOnly: true }
            - { name: ledger, mountPath: /etc/mufakat-ledger/genesis.json, subPath: genesis.json, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- if or (not .Values.insecure) .Values.ledger.enabled .Values.extraVolumes }}
      # 288 is mode 0440. The files belong to root and to the fsGroup.
      volumes:
        {{- if not .Values.insecure }}
        - name: keys
          projected:
            defaultMode: 288
            sources: {{- include "mufakat.keys" . | nindent 14 }}
        {{- end }}
        {{- if .Values.ledger.enabled }}
        - name: ledger
          secret: { secretName: {{ .Values.keys.existingSecret | default $name | quote }}, defaultMode: 288 }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "mufakat.claim" .Values.storage | nindent 8 }}
