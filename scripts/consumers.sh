#!/usr/bin/env bash
# Do the tools that `quorumbench export` writes for understand it? Gets them into target/consumers, and asks them.
# With --install, only gets them.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$PWD/target/consumers
[ -x "$tools/bin/python3" ] || python3 -m venv "$tools"
"$tools/bin/pip" install --quiet --no-compile --disable-pip-version-check \
    hdrhistogram==0.10.8 prometheus_client==0.26.0 apache-otava==0.8.0 jsonschema==4.26.0 pandas==2.3.3
if ! [ -x "$tools/bin/promtool" ]; then
    cd "$tools"
    apt-get download -qq prometheus || { apt-get update -qq && apt-get download -qq prometheus; }
    dpkg -x prometheus_*.deb prometheus
    cd - >/dev/null
    ln -sf ../prometheus/usr/bin/promtool "$tools/bin/promtool"
fi
[ "${1-}" != --install ] || exit 0
PATH=$tools/bin:$PATH cargo test --locked --workspace --test all -- --ignored consumers::
