#!/usr/bin/env bash
# Holds what quorumbench reports against what tcpdump, strace and /proc see of the same runs (docs/internals/witness.md).
#
#   scripts/witness.sh [--counts]                                  raft over each transport, with synced logs, as processes; gossip
#   scripts/witness.sh [--counts] CONFIG [--set KEY=VALUE]...      points of your own
#   scripts/witness.sh --test                                      the witness's own tests, which need only Python
#
# --counts leaves out times and CPU time, which need an idle machine. QUORUMBENCH names a program to use instead of a new build.
#
# Limits:
# - In a config of your own, set run.until_answered, so that a stall cannot leave the measured window empty.
# - Latencies of an open loop need arrival = "constant" and one client.
# - Where nodes share threads, only their total CPU time is compared.
# - Over uring, strace sees no log writes or syncs.
# - Commands, messages and times are not compared over quic, which is encrypted, nor times over emulated links.
# - The transport mem has no wire. Virtual time, other hosts and points with faults have no witness.
# - System calls that read a clock, allocate memory, contend for a mutex or report to the conductor are neither
#   reported nor compared.
set -euo pipefail

require() {
    command -v "$1" >/dev/null || { echo "witness.sh: needs $1: apt-get install ${2:-$1}" >&2; exit 2; }
}

here=$(dirname "$(realpath "$0")")
export PYTHONPATH=$here
case "${1-}" in
    -h | --help) sed -n '2,/^set /s/^# \?//p' "$0"; exit ;;
    --test) require python3; exec python3 -B -m unittest discover --start-directory "$here/witness" --top-level-directory "$here" "${@:2}" ;;
esac

[ "$(id -u)" = 0 ] || { echo "witness.sh: must be root, to capture packets in a network namespace of its own" >&2; exit 2; }
require python3
require tcpdump
require strace
require ip iproute2
[ -n "${QUORUMBENCH-}" ] || (cd "$here/.." && cargo build --quiet --release --locked --package quorumbench)
# The namespace is gone with its last process.
exec unshare --net sh -c 'ip link set lo up && exec python3 -B -m witness "$@"' witness \
    "${QUORUMBENCH:-${CARGO_TARGET_DIR:-$here/../target}/release/quorumbench}" "$@"
