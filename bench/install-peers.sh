#!/bin/sh
# Builds etcd, etcdctl, NATS and CometBFT from their Go modules. It needs Go 1.27. Afterwards, add the folder to your PATH.
set -eu
mkdir -p "${1:?usage: sh bench/install-peers.sh FOLDER}"
GOBIN=$(cd "$1" && pwd)
export GOBIN

go install github.com/nats-io/nats-server/v2@v2.15.4
go install github.com/cometbft/cometbft/cmd/cometbft@v0.40.1

# `go install` refuses etcd's modules for their `replace` lines, so they are built as dependencies of an empty one.
module=$(mktemp -d)
trap 'rm -r "$module"' EXIT
cd "$module"
go mod init etcd
go get go.etcd.io/etcd/server/v3@v3.7.5 go.etcd.io/etcd/etcdctl/v3@v3.7.5
go build -mod=mod -o "$GOBIN/etcd" go.etcd.io/etcd/server/v3
go build -mod=mod -o "$GOBIN/etcdctl" go.etcd.io/etcd/etcdctl/v3
