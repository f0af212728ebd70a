# Three nodes on three machines, each with its own volume:
#
#   names=$(echo mufakat{,-{0,1,2}.mufakat-nodes}{,.default{,.svc,.svc.cluster.local}} | tr ' ' ,)    # bash or zsh
#   mufakat init keys --names "$names" \
#     --nodes mufakat-0=mufakat-0.mufakat-nodes:9001,mufakat-1=mufakat-1.mufakat-nodes:9001,mufakat-2=mufakat-2.mufakat-nodes:9001
#   kubectl create secret generic mufakat --from-file=keys/access.json \
#     --from-file=keys/mufakat-0.tls.pem --from-file=keys/mufakat-1.tls.pem --from-file=keys/mufakat-2.tls.pem
#   kubectl create secret generic mufakat-sqs --from-file=keys/sqs.key    # only for SQS clients
#   kubectl apply -f deploy/kubernetes.yaml
#
# Replace `default` with your namespace. Push the image to your registry and set its name below. In-cluster clients use
# https://mufakat:8001 with keys/ca.pem and a token. docs/operating/containers.md covers other namespaces and more nodes.

# Balances client requests over the ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: mufakat
  labels: { app.kubernetes.io/name: mufakat }
spec:
  selector: { app.kubernetes.io/name: mufakat }
  ports:
    - { name: clients, port: 8001, targetPort: clients }
---
# Gives each node a DNS name before it is ready, because nodes must find each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: mufakat-nodes
  labels: { app.kubernetes.io/name: mufakat }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: mufakat }
  ports:
    - { name: clients, port: 8001, targetPort: clients }
    - { name: peers, port: 9001, targetPort: peers }
---
# Drains evict one node at a time, which preserves the majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mufakat
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: mufakat }
---
# Only nodes may reach the peer port. To reach the client port, a pod or its namespace needs
# the label `mufakat-client: "true"`:
#
#   kubectl label namespace monitoring mufakat-client=true
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: mufakat
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: mufakat }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: mufakat }
      ports:
        - { port: peers }
        - { port: clients }
    - from:
        - podSelector:
            matchLabels: { mufakat-client: "true" }
        - namespaceSelector:
            matchLabels: { mufakat-client: "true" }
      ports:
        - { port: clients }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mufakat
  labels: { app.kubernetes.io/name: mufakat }
spec:
  serviceName: mufakat-nodes
  replicas: 3
  # Start all pods together: none becomes ready without a majority.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: mufakat }
  template:
    metadata:
      labels: { app.kubernetes.io/name: mufakat }
    spec:
      # Leaves time to transfer leadership and shut down.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: mufakat }
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: mufakat
          image: mufakat:0.4.0
          env:
            - name: MUFAKAT_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: MUFAKAT_PEERS
              value: >-
                mufakat-0=mufakat-0.mufakat-nodes:9001,mufakat-1=mufakat-1.mufakat-nodes:9001,mufakat-2=mufakat-2.mufakat-nodes:9001
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Accepted host names. Each is also accepted with the suffix `.svc` or `.svc.cluster.local`.
            - name: MUFAKAT_HOSTS
              value: "mufakat,mufakat.$(NAMESPACE),$(MUFAKAT_ID).mufakat-nodes.$(NAMESPACE)"
            - { name: MUFAKAT_TLS, value: /etc/mufakat/tls.pem }
            - { name: MUFAKAT_SQS_KEY, value: /etc/mufakat-sqs/sqs.key }
          # Keep serving until services and load balancers have dropped the pod. Needs Kubernetes 1.30.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          ports:
            - { name: clients, containerPort: 8001 }
            - { name: peers, containerPort: 9001 }
          # A node is live if it answers, even while loading data, and ready if it has a leader. An election must not
          # cause a restart.
          startupProbe:
            httpGet: { path: /healthz, port: clients, scheme: HTTPS }
            periodSeconds: 1
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /healthz, port: clients, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: clients, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 1Gi }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/mufakat }
            # The container sees only its own key. Such mounts are not updated, so restart the pods after a renewal.
            - { name: keys, mountPath: /etc/mufakat/tls.pem, subPathExpr: $(MUFAKAT_ID).tls.pem, readOnly: true }
            - { name: keys, mountPath: /etc/mufakat/access.json, subPath: access.json, readOnly: true }
            - { name: sqs, mountPath: /etc/mufakat-sqs, readOnly: true }
      volumes:
        # 288 is mode 0440. The files belong to root and to the fsGroup.
        - { name: keys, secret: { secretName: mufakat, defaultMode: 288 } }
        - { name: sqs, secret: { secretName: mufakat-sqs, defaultMode: 288, optional: true } }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
