# Takes a backup of the cluster in kubernetes.yaml every night, checks it, and keeps the newest 14. With the admin token:
#
#   (umask 077; mufakat token create --role backup --label nightly > keys/backup.token)
#   kubectl create secret generic mufakat-backup --from-file=keys/backup.token --from-file=keys/ca.pem
#   kubectl apply -f deploy/kubernetes-backup.yaml
#   kubectl create job first-backup --from=cronjob/mufakat-backup
#
# Set the image's name below. Choose a storage class that outlives the nodes' disks, with room for 16 backups.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: mufakat-backup
  labels: { app.kubernetes.io/name: mufakat-backup }
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 20Gi }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: mufakat-backup
  labels: { app.kubernetes.io/name: mufakat-backup }
spec:
  # The alert MufakatBackupOverdue allows 26 hours.
  schedule: "0 2 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 43200
  jobTemplate:
    spec:
      backoffLimit: 3
      # Otherwise a run that hangs would block all later ones.
      activeDeadlineSeconds: 7200
      template:
        metadata:
          # The network policy admits clients. With the nodes' own name, their service would send requests here.
          labels: { app.kubernetes.io/name: mufakat-backup, mufakat-client: "true" }
        spec:
          # A retry is a new pod, which begins with the first step.
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: { type: RuntimeDefault }
          # The image has no shell, so each step is a container. Only the last one deletes old backups and tells the
          # cluster of the new one.
          initContainers:
            - name: download
              args: [backup, /backups/new.backup, --force, --unconfirmed]
              image: &image mufakat:0.4.0
              env: &env
                - name: MUFAKAT_URL
                  value: >-
                    https://mufakat-0.mufakat-nodes:8001,https://mufakat-1.mufakat-nodes:8001,https://mufakat-2.mufakat-nodes:8001
                - { name: MUFAKAT_CA, value: /etc/mufakat/ca.pem }
                - { name: MUFAKAT_TOKEN_FILE, value: /etc/mufakat/backup.token }
              resources: &resources
                requests: { cpu: 100m, memory: 256Mi }
                limits: { memory: 1Gi }
              securityContext: &confined
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
                capabilities: { drop: [ALL] }
              volumeMounts: &mounts
                - { name: backups, mountPath: /backups }
                - { name: keys, mountPath: /etc/mufakat, readOnly: true }
            - name: check
              args: [restore, /backups/new.backup, --check]
              image: *image
              resources: *resources
              securityContext: *confined
              volumeMounts:
                - { name: backups, mountPath: /backups, readOnly: true }
          containers:
            - name: confirm
              args: [backup, /backups/new.backup, --confirm, --keep, "14"]
              image: *image
              env: *env
              resources: *resources
              securityContext: *confined
              volumeMounts: *mounts
          volumes:
            - { name: backups, persistentVolumeClaim: { claimName: mufakat-backup } }
            # 288 is mode 0440. The files belong to root and to the fsGroup.
            - { name: keys, secret: { secretName: mufakat-backup, defaultMode: 288 } }
