{{- /* The environment of a node. Kubernetes expands $(NAME) from the variables above it. */ -}}
{{- define "mufakat.settings" -}}
{{- $name := include "mufakat.name" . -}}
{{- $peers := list -}}
{{- range until (include "mufakat.founders" . | int) -}}
{{- $peers = append $peers (printf "%s-%d=%s-%d.%s-nodes:9001" $name . $name . $name) -}}
{{- end -}}
{{- $pod := print "$(MUFAKAT_ID)." $name "-nodes" -}}
{{- $hosts := list -}}
{{- range list $name $pod -}}
{{- $hosts = concat $hosts (list . (print . ".$(NAMESPACE)") (print . ".$(NAMESPACE).svc." $.Values.clusterDomain)) -}}
{{- end -}}
- name: MUFAKAT_ID
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
# The founders of the cluster. The list stays as it is when the cluster grows or shrinks.
- name: MUFAKAT_PEERS
  value: {{ join "," $peers | quote }}
- name: NAMESPACE
  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
- name: MUFAKAT_HOSTS
  value: {{ concat $hosts (.Values.hosts | default list) | join "," | quote }}
{{- if and (not .Values.insecure) (or .Values.tls.clientSecret (and .Values.tls.secretPerNode (not .Values.tls.issuerRef))) }}
# A certificate that the operator supplies has to cover only this short name.
- { name: MUFAKAT_ADVERTISE, value: "{{ $pod }}:8001" }
{{- else }}
# Without the namespace, a client would look the name up in its own. Every pod's resolver adds the cluster's domain.
- { name: MUFAKAT_ADVERTISE, value: "{{ $pod }}.$(NAMESPACE).svc:8001" }
{{- end }}
# A rollout ignores the disruption budget, so a node itself waits this long for the others to have a majority without it.
- { name: MUFAKAT_STOP_WAIT, value: "{{ int .Values.stopWaitSeconds }}" }
{{- if .Values.insecure }}
- { name: MUFAKAT_INSECURE, value: "1" }
{{- else }}
- { name: MUFAKAT_TLS, value: "/etc/mufakat/$(MUFAKAT_ID){{ if not (or .Values.tls.secretPerNode .Values.tls.issuerRef) }}.tls.pem{{ end }}" }
- { name: MUFAKAT_ACCESS, value: /etc/mufakat/access.json }
{{- if .Values.tls.clientSecret }}
- { name: MUFAKAT_CLIENT_CERT, value: /etc/mufakat/clients/tls.crt }
- { name: MUFAKAT_CLIENT_KEY, value: /etc/mufakat/clients/tls.key }
- { name: MUFAKAT_CA, value: /etc/mufakat/clients/ca.crt }
{{- end }}
{{- end }}
{{- if .Values.ledger.enabled }}
- { name: MUFAKAT_GENESIS, value: /etc/mufakat-ledger/genesis.json }
- { name: MUFAKAT_SECRETS, value: /etc/mufakat-ledger/secrets.json }
{{- end }}
{{- with .Values.queueReplicas }}
- { name: MUFAKAT_QUEUE_REPLICAS, value: {{ quote . }} }
{{- end }}
{{- with .Values.sqs.url }}
- { name: MUFAKAT_SQS_URL, value: {{ quote . }} }
{{- end }}
{{- if .Values.sqs.encryptedDisks }}
- { name: MUFAKAT_ENCRYPTED_DISKS, value: "1" }
{{- end }}
{{- include "mufakat.redis" .Values.redis }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "mufakat.redis" -}}
{{- if or .queues .cache }}
{{- if eq (empty .url) (empty .existingSecret) }}{{ fail "Set either redis.url or redis.existingSecret." }}{{ end }}
- name: MUFAKAT_REDIS
  {{- if .url }}
  value: {{ quote .url }}
  {{- else }}
  valueFrom: { secretKeyRef: { name: {{ quote .existingSecret }}, key: url } }
  {{- end }}
- { name: MUFAKAT_QUEUE_STORE, value: {{ if .queues }}redis{{ else }}embedded{{ end }} }
- { name: MUFAKAT_CACHE_STORE, value: {{ if .cache }}redis{{ else }}memory{{ end }} }
{{- if not (kindIs "invalid" .wait) }}
- { name: MUFAKAT_REDIS_WAIT, value: {{ quote .wait }} }
{{- end }}
{{- if .allowLoss }}
- { name: MUFAKAT_REDIS_ALLOW_LOSS, value: "true" }
{{- end }}
{{- else if or .url .existingSecret }}
{{- fail "Nothing would use this Redis. Set redis.queues, redis.cache or both." }}
{{- end }}
{{- end -}}
