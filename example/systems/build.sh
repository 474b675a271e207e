#!/bin/sh
# Builds the examples in Go, each beside its description, with the libraries of these Debian packages:
#
#   hashicorp   golang-go golang-github-hashicorp-raft-dev golang-github-hashicorp-raft-boltdb-dev
#   etcd-raft   golang-go golang-etcd-server-dev
#   nats        golang-go golang-github-nats-io-go-nats-dev
#
# Arguments choose some of them.
set -eu
cd "$(dirname "$0")"
export GO111MODULE=off GOPATH=/usr/share/gocode
[ $# != 0 ] || set -- hashicorp etcd-raft nats
for example; do
    if [ "$example" = nats ]; then program=driver; else program=store; fi
    go build -o "$example/$program" "./$example"
done
