# Balances client requests over the ready nodes.
apiVersion: v1
kind: Service
{{ include "mufakat.metadata" (list . "") }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{ include "mufakat.selector" . }}
  ports:
    - { name: clients, port: 8001, targetPort: clients }
---
# Gives each node a DNS name before it is ready, because nodes must find each other to become ready.
apiVersion: v1
kind: Service
{{ include "mufakat.metadata" (list . "-nodes") }}
  annotations:
    mufakat/founders: {{ include "mufakat.founders" . | quote }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "mufakat.selector" . }}
  ports:
    - { name: clients, port: 8001, targetPort: clients }
    - { name: peers, port: 9001, targetPort: peers }
