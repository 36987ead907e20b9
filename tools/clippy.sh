#!/usr/bin/env bash
# Builds all targets, and fails on any warning. Clippy compiles every development build (see cargo.sh), and
# Cargo repeats the warnings of the crates that are up to date.
set -euo pipefail
cd "$(dirname "$0")/.."
log=$(mktemp)
trap 'rm -f "$log"' EXIT
tools/cargo.sh build --locked --workspace --all-targets --keep-going --color never 2>&1 | tee "$log" >&2
if grep -E '^warning: .* generated [0-9]+ warning' "$log" >/dev/null; then
  echo "error: the build has warnings; see above" >&2
  exit 1
fi
