{{- $name := include "mufakat.name" . -}}
{{- if .Values.podMonitor.enabled }}
{{- $secret := .Values.podMonitor.existingSecret | default (print $name "-monitor") | quote }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "mufakat.metadata" (list . "" .Values.podMonitor.labels) }}
spec:
  selector:
    matchLabels: {{ include "mufakat.selector" . }}
  podMetricsEndpoints:
    - port: clients
      interval: {{ quote .Values.podMonitor.interval }}
      scheme: {{ include "mufakat.scheme" . }}
      {{- if not .Values.insecure }}
      tlsConfig:
        serverName: {{ $name }}
        ca: { secret: { name: {{ $secret }}, key: ca.pem } }
      authorization:
        credentials: { name: {{ $secret }}, key: reader.token }
      {{- end }}
      relabelings:
        # The alerts expect one job per cluster, with "mufakat" in its name.
        - { action: replace, targetLabel: job, replacement: mufakat/{{ .Release.Namespace }}/{{ $name }} }
        # A pod's address changes at each restart, but its name does not.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "mufakat.metadata" (list . "" .Values.prometheusRule.labels) }}
spec: {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
