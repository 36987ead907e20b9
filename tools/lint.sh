#!/usr/bin/env bash
# Runs the formatters' checks and the linters, the quickest first. Run it through `make lint`.
set -euo pipefail
cd "$(dirname "$0")/.."
phase=tools/phase.sh
$phase "lint: install" tools/setup.sh lint
$phase "lint: rustfmt" cargo fmt --check
cargo machete
ruff check
ruff format --check
$phase "lint: cargo-deny" cargo deny check bans licenses sources
# Each of these two uses one core, and on a first run waits for downloads.
env --default-signal=INT bash -ec '
  tools/phase.sh "lint: dashboard" tools/dashboard.sh lint
  tools/phase.sh "lint: mypy" tools/python-lint.sh' &
status=0
$phase "build and lint: Rust" tools/clippy.sh || status=$?
# The build generates a part of the Java host.
$phase "lint: Java" tools/java-lint.sh || status=$?
wait $! || status=$?
exit $status
