#!/usr/bin/env bash
# Holds what quorumbench reports against what tcpdump, strace and /proc see of the same runs (docs/witness.md). Needs root, and
# those two installed.
#
#   scripts/witness.sh                                  raft over each transport, with synced logs, as processes; and gossip
#   scripts/witness.sh CONFIG [--set KEY=VALUE]...      points of your own
#
# QUORUMBENCH names a program to use instead of a new build.
set -euo pipefail
[ "$(id -u)" = 0 ] || { echo "witness.sh: must be root, to capture packets in a network namespace of its own" >&2; exit 2; }
for tool in tcpdump strace python3; do
    command -v "$tool" >/dev/null || { echo "witness.sh: needs $tool: apt-get install $tool" >&2; exit 2; }
done
here=$(dirname "$(realpath "$0")")
[ -n "${QUORUMBENCH-}" ] || (cd "$here/.." && cargo build --quiet --release --locked --package quorumbench)
# The namespace is gone with its last process.
exec unshare --net sh -c 'ip link set lo up && exec python3 "$@"' witness \
    "$here/witness.py" "${QUORUMBENCH:-${CARGO_TARGET_DIR:-$here/../target}/release/quorumbench}" "$@"
