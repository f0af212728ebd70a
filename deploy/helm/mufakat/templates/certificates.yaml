{{- if and .Values.tls.issuerRef (not .Values.insecure) }}
{{- $name := include "mufakat.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $addresses := list "127.0.0.1" }}
{{- range .Values.hosts }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ end }}
{{- end }}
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
  ipAddresses: {{ toJson $addresses }}
  dnsNames:
    - localhost
    {{- range list $name (printf "%s-%d.%s-nodes" $name $pod $name) }}
    - {{ . }}
    - {{ . }}.{{ $namespace }}
    - {{ . }}.{{ $namespace }}.svc
    - {{ . }}.{{ $namespace }}.svc.{{ $.Values.clusterDomain }}
    {{- end }}
    {{- range $.Values.hosts }}
    {{- if not (has . $addresses) }}
    - {{ quote . }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
