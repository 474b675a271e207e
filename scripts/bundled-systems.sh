#!/usr/bin/env bash
# Takes bundled systems through their trial and a checked failover, in an empty folder. They must listen only on loopback.
#
#   scripts/bundled-systems.sh postgres valkey    these systems, whose servers and libraries must be installed
#   scripts/bundled-systems.sh --unsafe mongodb   also expects the warnings of an unsafe setting, and no service without the password
#
# QUORUMBENCH names the program.
set -euo pipefail
program=$(realpath "$(command -v "${QUORUMBENCH:-quorumbench}")")
out=$(mktemp --directory)
trap 'rm -rf "$out"' EXIT
cd "$out"

tests_unsafe=false
if [ "${1-}" = --unsafe ]; then
    tests_unsafe=true
    shift
fi

# The point ends on responses, so a slow machine only delays it. The killed member stays down, so another one must take over.
cat >failover.toml <<'END'
name = "failover"
load = { rate = 50, reads = 0.3, keys = "uniform:200" }
run = { warmup = "50ms", duration = "5m", until_answered = 100 }
faults = [{ at = "100ms", kind = "kill" }]
END
head --lines=-1 failover.toml >steady.toml

fail() {
    echo "error: $1" >&2
    exit 1
}

# Prints the addresses on which the processes in this folder listen.
listeners() {
    local process
    for process in $(find /proc/[0-9]*/cwd -maxdepth 0 -lname "$out/*" 2>/dev/null | cut --delimiter=/ --fields=3); do
        echo "pid=$process,"
    done >processes
    ss --listening --tcp --udp --numeric --processes | grep --fixed-strings --file=processes | awk '{ print $5 }'
}

# Succeeds once a member has asked a drill for its password. It ends the script if a drill needs none.
refuses_strangers() {
    local address drill drills=() user=none
    [ "$1" != postgres ] || user=quorumbench
    : >refusals
    for address in $(listeners | sort --unique); do
        env --unset=QUORUMBENCH_PASSWORD timeout 10 "$program" run system-drill --system "$1" --quiet --out stranger \
            --set "$1.endpoints=$address" --set "$1.user=$user" --set duration=1s &>>refusals &
        drills+=($!)
    done
    for drill in "${drills[@]}"; do
        if wait "$drill"; then
            kill "$run"
            fail "$1 serves a client without its password"
        fi
    done
    grep -qE 'QUORUMBENCH_PASSWORD|mongodb\.user' refusals
}

for name; do
    case $name in
        postgres) quicker=(--set ttl=20 --set loop_wait=2 --set retry_timeout=8) unsafe=(synchronous_commit=off:{unreplicated,unsynced}) ;;
        mongodb) quicker=() unsafe=(w=1:unreplicated) ;;
        valkey) quicker=(--set valkey.pipeline=4) unsafe=(wait=0:unreplicated) ;;
        valkey-cluster) quicker=(--set replicas=9) unsafe=(wait=0:unreplicated) ;;
        *) quicker=() unsafe=() ;;
    esac
    "$program" run failover.toml --system "$name" --check --quiet --out "$name" "${quicker[@]}" &
    run=$!
    while [ -d "/proc/$run" ]; do
        exposed=$(listeners | grep -v '^127\.0\.0\.1:' || true)
        [ -z "$exposed" ] || { kill "$run"; fail "$name listens on $exposed"; }
        sleep 2
    done
    wait "$run"
    if grep -qE '"(unreplicated|unsynced|serial_server|server_errors):|untested_sync' "$name"/*/points.jsonl ||
        ! grep -qE '"leader_ns":[0-9]' "$name"/*/points.jsonl; then
        fail "$name failed its trial, or elected no new leader"
    fi
    $tests_unsafe || continue
    "$program" run steady.toml --system "$name" --quiet --out guarded --set rate=1 --set until_answered=300 "${quicker[@]}" &>/dev/null &
    run=$!
    until refuses_strangers "$name"; do
        [ -d "/proc/$run" ] || fail "$name has asked no client for its password"
        sleep 5
    done
    kill "$run"
    wait "$run" || true
    if [ "$name" = valkey ]; then
        # The primary goes on without its replicas, and discards those writes once the partition is over.
        "$program" run system-faults --system valkey --check --quiet --out cut --set case=partition --set repetitions=1 \
            --set valkey.wait=0 && fail "the check found no lost write of valkey"
        grep -qE '"lost":[1-9]' cut/*/points.jsonl || fail "the lost writes of valkey were not stored"
    fi
    for each in "${unsafe[@]}"; do
        setting=$name.${each%:*}
        [ -d "$setting" ] || "$program" run steady.toml --system "$name" --quiet --out "$setting" --set "$setting" "${quicker[@]}"
        grep -q "\"${each#*:}:" "$setting"/*/points.jsonl || fail "$setting lacks the warning ${each#*:}"
    done
done
