{{- if and .Values.tls.issuerRef (not .Values.insecure) }}
{{- $name := include "mufakat.name" . }}
{{- $namespace := .Release.Namespace }}
{{- range $pod := until (max .Values.replicas (include "mufakat.founders" .) | int) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "mufakat.metadata" (list $ (printf "-%d" $pod)) }}
spec:
  secretName: {{ $name }}-{{ $pod }}-tls
  issuerRef: {{- toYaml $.Values.tls.issuerRef | nindent 4 }}
  commonName: {{ $name }}-{{ $pod }}
  subject: { organizationalUnits: [mufakat node] }
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256 }
  ipAddresses: [127.0.0.1]
  dnsNames:
    - localhost
    {{- range list $name (printf "%s-%d.%s-nodes" $name $pod $name) }}
    - {{ . }}
    - {{ . }}.{{ $namespace }}
    - {{ . }}.{{ $namespace }}.svc
    - {{ . }}.{{ $namespace }}.svc.{{ $.Values.clusterDomain }}
    {{- end }}
    {{- range $.Values.hosts }}
    - {{ quote . }}
    {{- end }}
{{- end }}
{{- end }}
