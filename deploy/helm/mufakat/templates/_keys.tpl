{{- /* The sources of /etc/mufakat. They name all seven possible pods, so that scaling does not change them. */ -}}
{{- define "mufakat.keys" -}}
{{- $name := include "mufakat.name" . -}}
{{- $secret := .Values.keys.existingSecret | default $name | quote -}}
{{- $perNode := or .Values.tls.secretPerNode .Values.tls.issuerRef -}}
- secret:
    name: {{ $secret }}
    items:
      - { key: access.json, path: access.json }
- secret:
    name: {{ $secret }}
    optional: true
    items:
      - { key: sqs.key, path: sqs.key }
      {{- if not $perNode }}
      {{- range until 7 }}
      - { key: {{ $name }}-{{ . }}.tls.pem, path: {{ $name }}-{{ . }}.tls.pem }
      {{- end }}
      {{- end }}
# If this Secret has an sqs.key too, it wins, because it comes later.
- secret:
    name: {{ .Values.sqs.existingSecret | default (print $name "-sqs") | quote }}
    optional: {{ empty .Values.sqs.existingSecret }}
{{- if $perNode }}
{{- range until 7 }}
- secret:
    name: {{ $name }}-{{ . }}-tls
    optional: true
    items: {{- include "mufakat.tlsItems" (printf "%s-%d" $name .) }}
{{- end }}
{{- end }}
{{- with .Values.tls.clientSecret }}
- secret:
    name: {{ quote . }}
    items: {{- include "mufakat.tlsItems" "clients" }}
{{- end }}
{{- end -}}

{{- define "mufakat.tlsItems" -}}
{{- range list "tls.crt" "tls.key" "ca.crt" }}
      - { key: {{ . }}, path: {{ $ }}/{{ . }} }
{{- end }}
{{- end -}}
