# docs/operating/kubernetes.md explains how to install this chart. NAME stands for the name of the StatefulSet.

# NAME is the release's name, with `-mufakat` appended unless it contains that word. `nameOverride` replaces that word, and
# `fullnameOverride` all of NAME. The volumes are named after NAME, so never change it after the installation.
nameOverride: ""
fullnameOverride: ""

# The number of nodes. To change it later, follow docs/operating/kubernetes-changes.md.
replicas: 3
# The number of nodes with which the cluster began. With 0, the chart remembers `replicas` from the installation.
# `helm template` and Argo CD cannot remember, so set the number there, and never change it.
# A new cluster starts only once all its founders run.
founders: 0
# The replicas of each queue in a new cluster: 3, 5 or all. With 0, a new cluster has 3, and an existing one keeps its number.
# `all` also applies to an existing cluster, unless `mufakat cluster replicas` has set a count.
queueReplicas: 0

image:
  repository: mufakat
  # The default is the chart's appVersion.
  tag: ""
  # Pins the image, for example sha256:4f9c…. The tag is then ignored.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Each node's volume. Kubernetes refuses a later change of these values, so enlarge the claims themselves.
storage:
  size: 10Gi
  className: ""

# A node takes the memory limit as its budget.
resources:
  requests: { cpu: 250m, memory: 256Mi }
  limits: { memory: 1Gi }

# Whether the pods run on different machines, and evenly over zones: required, preferred or none.
spread:
  machines: required
  zones: preferred

keys:
  # The Secret from `mufakat certs secret`. The default is NAME. The chart never writes a Secret.
  existingSecret: ""

tls:
  # Take each node's certificate from the Secret NAME-0-tls, NAME-1-tls, …, with tls.crt, tls.key and ca.crt.
  secretPerNode: false
  # Let cert-manager write those Secrets, for example with { name: mufakat-ca, kind: Issuer }.
  issuerRef: {}
  # A Secret with tls.crt, tls.key and ca.crt for the client port only. It must cover NAME and each NAME-0.NAME-nodes, ….
  clientSecret: ""
# Further names that clients dial, such as that of a load balancer. The certificates must cover them.
hosts: []
clusterDomain: cluster.local
# Run without TLS and access tokens. Use this only for a trial.
insecure: false

ledger:
  # The founders are the validators. Their keys and genesis.json come from the Secret under `keys`.
  enabled: false

sqs:
  # A Secret whose sqs.key replaces the one in the Secret under `keys`. The default is NAME-sqs, if that exists.
  existingSecret: ""
  # The scheme and host in the URLs of queues, behind a proxy that ends TLS.
  url: ""
  # Declare that the volumes are encrypted, so that queues accept SqsManagedSseEnabled.
  encryptedDisks: false

# The chart runs no Redis. docs/operating/redis.md says how to set one up.
redis:
  # What to keep in Redis.
  queues: false
  cache: false
  # Give either the URL, or a Secret that has it under the key `url`. Use the Secret if the URL has a password.
  url: ""
  existingSecret: ""
  # The replicas of Redis that must confirm a write. A Redis with replicas, under Sentinel or in a Cluster needs a number here.
  wait: null
  # Accept a Redis that loses confirmed writes in a crash or a failover.
  allowLoss: false

# The nightly backup; see docs/operating/kubernetes-backups.md.
backup:
  enabled: false
  # The alert MufakatBackupOverdue allows 26 hours.
  schedule: "0 2 * * *"
  timeZone: Etc/UTC
  keep: 14
  # The Secret with backup.token and ca.pem. The default is NAME-backup.
  existingSecret: ""
  # Accept that the backups lack the queues, which are in Redis with `redis.queues`. Back up Redis yourself.
  withoutRedis: false
  # The public keys of age for which each backup is encrypted. See docs/operating/backup.md.
  recipients: []
  # A container that copies /outbox off the site, with at least `image`. A backup counts only once it has succeeded.
  copy: {}
  # Volumes for that container's `volumeMounts`.
  extraVolumes: []
  # The job's own service account, for a cloud role that the nodes should not have.
  serviceAccountName: ""
  # Choose a class that outlives the nodes' disks, and room for two backups more than you keep.
  storage:
    size: 20Gi
    className: ""
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 1Gi }
  podLabels: {}
  podAnnotations: {}

# These two need the Prometheus Operator. `labels` are those by which your Prometheus selects them.
podMonitor:
  enabled: false
  labels: {}
  interval: 30s
  # The Secret with reader.token and ca.pem. The default is NAME-monitor.
  existingSecret: ""
prometheusRule:
  # The rules cover every mufakat cluster that a Prometheus scrapes, so enable them in one release only.
  enabled: false
  labels: {}

service:
  type: ClusterIP
  annotations: {}

networkPolicy:
  # Admits only pods and namespaces with the label mufakat-client=true to the client port.
  enabled: true
  # Further sources to admit, such as { ipBlock: { cidr: 10.0.0.0/8 } }.
  extraClients: []

# How long a deleted pod keeps serving while its stop would cost the majority. It then stops anyway.
# Read docs/operating/kubernetes-stops.md before you raise this.
stopWaitSeconds: 120
# New pods idle instead of serving, so that you can run `restore` or `recover` in them.
maintenance: false

# Further settings of the nodes, such as { name: MUFAKAT_CACHE_MIB, value: "256" }, and files that they name.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# For the nodes' pods.
podLabels: {}
podAnnotations: {}
initContainers: []
# The chart adds the rule of `spread.machines` to this. A nodeAffinity also applies to the pods of the backup.
affinity: {}
# Other times and thresholds, such as { failureThreshold: 12 }. By default, a node has two minutes to open its port. It is
# restarted after a minute without an answer, and leaves the Service after six seconds of not being ready.
startupProbe: {}
livenessProbe: {}
readinessProbe: {}

# For all pods, and all objects but the nodes' volume claims, whose template cannot change.
commonLabels: {}

# For all pods. The service account must exist, and needs no rights.
serviceAccountName: ""
nodeSelector: {}
tolerations: []
priorityClassName: ""

# Together, these two meet the Pod Security Standard `restricted`.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: { type: RuntimeDefault }
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
