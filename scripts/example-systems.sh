#!/usr/bin/env bash
# Builds examples of `example/systems`, and takes each through its trial and a checked failover.
#
#   scripts/example-systems.sh hashicorp nats    these examples; their descriptions say what they need
#
# QUORUMBENCH names the program.
set -euo pipefail
examples=$(realpath "$(dirname "$0")/../example/systems")
program=$(realpath "$(command -v "${QUORUMBENCH:-quorumbench}")")
out=$(mktemp --directory)
trap 'rm -rf "$out"' EXIT

for name; do
    description=$(find "$examples" -name "$name.toml")
    [ -n "$description" ] || { echo "error: example/systems has no $name.toml" >&2; exit 2; }
    [ ! -f "$examples/$name/main.go" ] || "$examples/build.sh" "$name"
    # The point ends on responses, so a slow machine only delays it.
    "$program" run system-failover --system "$description" --check --quiet --out "$out/$name" --set repetitions=1 \
        --set rate=50 --set reads=0.3 --set keys=uniform:200 --set duration=5m --set until_answered=100 --set faults.for=100ms
    if grep -qE '"(unreplicated|unsynced|serial_server|not_settled):' "$out/$name"/*/points.jsonl ||
        ! grep -qE '"leader_ns":[0-9]' "$out/$name"/*/points.jsonl; then
        echo "error: $name failed its trial, or elected no new leader" >&2
        exit 1
    fi
done
