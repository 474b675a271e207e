#!/usr/bin/env bash
# Takes the reference runs anew: what results/reference/ holds. Six minutes
# and a build, on a machine with nothing else to do; `quorumbench doctor` says whether this is one.
set -euo pipefail
cd "$(dirname "$0")/../.."
cargo build --profile dist --locked
out=target/reference
rm -rf "$out"

take() { # NAME CONFIG [--set KEY=VALUE]...
    local name=$1 config=$2 kept=results/reference/$1
    shift 2
    mkdir -p "$out/$name" "$kept"
    ${CARGO_TARGET_DIR:-target}/dist/quorumbench run "$config" --verbose --out "$out/$name" "$@" >"$out/$name/table.txt"
    rm -f "$kept"/*
    cp "$out/$name"/*/{manifest.json,points.jsonl,intervals.csv} "$kept"
    # Removes the local paths.
    sed -i '/^  "folder": /d' "$kept/manifest.json"
    grep -vE '^(Results: |Report: |  \(any browser)' "$out/$name/table.txt" | sed -z 's/^\n*//; s/\n*$/\n/' >"$kept/table.txt"
    ${CARGO_TARGET_DIR:-target}/dist/quorumbench report "$kept" --out "$out/$name/report.html" --svg "$kept"
}

take quickstart quickstart --set repetitions=3 --set warmup=200ms --set duration=1s
take curves curves
rm results/reference/curves/{answer,percentiles}-*.svg results/reference/{quickstart,curves}/stages-*.svg
# Its lines take megabytes, and no page or test reads them.
rm results/reference/curves/{manifest.json,points.jsonl,intervals.csv}
take gossip gossip-scale --set nodes=[1_000,10_000,100_000]

# Keeps one chart of a simulated run, for docs/protocols/topologies.md.
chart() { # CONFIG CHART
    ${CARGO_TARGET_DIR:-target}/dist/quorumbench run "$1" --out "$out/$1" >/dev/null
    ${CARGO_TARGET_DIR:-target}/dist/quorumbench report "$out/$1"/*/ --out "$out/$1.html" --svg "$out/$1-charts"
    cp "$out/$1-charts/$2.svg" "results/reference/topologies/$1.svg"
}

chart fan-out latency-1-1
chart cross-region answer-1
chart repair answer-1
