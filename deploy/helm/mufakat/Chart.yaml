apiVersion: v2
name: mufakat
description: Locks, queues, jobs, stores, a coherent cache and a ledger in one cluster
type: application
version: 0.8.0
appVersion: 0.8.0
# The image has no shell, so the pods use the `sleep` hook that Kubernetes 1.30 added.
kubeVersion: ">=1.30.0-0"
