# Drains evict one node at a time, which preserves the majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "mufakat.metadata" (list . "") }}
spec:
  maxUnavailable: 1
  # Otherwise the pods of a cluster without a majority would block every drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{ include "mufakat.selector" . }}
{{- if .Values.networkPolicy.enabled }}
---
# Only nodes may reach the peer port. To reach the client port, a pod or its namespace needs a label.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "mufakat.metadata" (list . "") }}
spec:
  podSelector:
    matchLabels: {{ include "mufakat.selector" . }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{ include "mufakat.selector" . }}
      ports:
        - { port: peers }
        - { port: clients }
    - from:
        - podSelector:
            matchLabels: { mufakat-client: "true" }
        - namespaceSelector:
            matchLabels: { mufakat-client: "true" }
        {{- with .Values.networkPolicy.extraClients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - { port: clients }
{{- end }}
