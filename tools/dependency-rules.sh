#!/usr/bin/env bash
# Fails if a change to a connector would recompile the planner or a manager, or if `cargo install --git` would be ambiguous.
set -euo pipefail
cd "$(dirname "$0")/.."
core=(--package weir-sql --package weir-session --package weir-jobmanager --package weir-taskmanager)

forbid() { # forbid EDGES PATTERN
  local crates found
  crates=$(cargo tree --locked "${core[@]}" --edges "$1" --prefix none --format '{p}')
  found=$(awk '{print $1}' <<<"$crates" | grep -xE "$2" | grep -vx weir-connectors-api | sort -u) || return 0
  echo "The planner or a manager depends on ${found//$'\n'/, }. Use weir-connectors-api, and pass a ConnectorRegistry." >&2
  exit 1
}
forbid normal,build 'weir-connectors.*'
# Their unit tests use a few real connectors.
forbid normal,build,dev 'weir-connectors(-kafka)?'

with_binaries=$(cargo metadata --locked --no-deps --format-version 1 | python3 -c '
import json, sys
print(*(package["name"] for package in json.load(sys.stdin)["packages"] if any("bin" in target["kind"] for target in package["targets"])))')
if [ "$with_binaries" != weir ]; then
  echo "cargo install --git needs a single package with binaries, but there are: $with_binaries. Use an example instead." >&2
  exit 1
fi
