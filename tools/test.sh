#!/usr/bin/env bash
# Installs what the tests need, builds them and runs them. Run it through make.
# Usage: tools/test.sh short | full I/N [TEXT] | crate NAME [TEXT] | rust|browser|python [ARGUMENT...]
# The arguments of the last form go to `cargo nextest run`, Playwright or pytest.
set -euo pipefail
cd "$(dirname "$0")/.."
export WEIR_CACHE=${WEIR_CACHE:-$HOME/.cache/weir}
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$WEIR_CACHE/target} PATH=$WEIR_CACHE/tools/bin:$PATH
# Each commit tries other random faults. A failed test prints its seed.
export WEIR_SEEDS=${WEIR_SEEDS-$((16#$(git rev-parse --short=7 HEAD 2>/dev/null || echo 1)))}
phase=tools/phase.sh
weir=$CARGO_TARGET_DIR/debug/weir
nextest=(tools/cargo.sh nextest run --locked --workspace --exclude weir-fuzz --lib --bins --tests)
# A background job would otherwise ignore Ctrl-C.
interruptible=(env --default-signal=INT)
failed=()

build() {
  $phase "test: install packages" tools/setup.sh test
  $phase "build: binary" tools/cargo.sh build --locked --workspace --bin weir
}

# Before the tests, so that a first run does not spend a test's time limit on downloads.
prepare_rust() { # prepare_rust short|full
  local log=$WEIR_CACHE/install.log
  "${interruptible[@]}" $phase "test: install services" tests/services/install.sh "$1" "$weir" >"$log" 2>&1 &
  $phase "build: tests" "${nextest[@]}" --no-run
  wait $! || { cat "$log" >&2 && exit 1; }
  # Otherwise the fsync calls of the first tests wait for gigabytes of build output.
  sync
}

# A failure does not stop the other suites.
suite() { $phase "test: $1" "${@:2}" || failed+=("$1"); }
report() { [ ${#failed[@]} = 0 ] || { echo "failed: ${failed[*]}" >&2 && exit 1; }; }

rust() { # rust NAME ARGUMENT...
  suite "$1" tools/with-kafka.sh "${nextest[@]}" "${@:2}"
  local report=$WEIR_CACHE/source/target/nextest/junit.xml
  [ -z "${WEIR_TIMINGS:-}" ] || [ ! -e "$report" ] || mv "$report" "$WEIR_TIMINGS/$1.xml"
}
browser() {
  PLAYWRIGHT_JUNIT_OUTPUT_FILE=${WEIR_TIMINGS:+$WEIR_TIMINGS/browser.xml} suite browser tools/with-kafka.sh tools/dashboard.sh test "$@"
}
python() { suite Python tools/python-test.sh ${WEIR_TIMINGS:+"--junit-xml=$WEIR_TIMINGS/python.xml"} "$@"; }

full() { # full I/N [TEXT]
  if [[ ! $1 =~ ^([1-9][0-9]*)/([1-9][0-9]*)$ ]] || ((BASH_REMATCH[1] > BASH_REMATCH[2])); then
    echo "SHARD is '$1': expected I/N with I from 1 to N, such as 2/8" >&2
    exit 2
  fi
  build
  prepare_rust full
  for commit in 3ef1433 90df8c1; do $phase "build: release $commit" tools/build-release.sh $commit; done
  export WEIR_RANDOM_CASES=${WEIR_RANDOM_CASES:-10000} WEIR_TEST_FULL=1
  # By hash, a test stays in its shard when others are added.
  local shard=(--profile full --partition "hash:$1")
  rust Rust "${shard[@]}" --run-ignored all "${@:2}"
  [ $# = 1 ] || return 0
  # The restore and rescale tests again, with a memory budget at which every batch evicts.
  WEIR_TEST_MEMORY_BYTES=1 rust "Rust with eviction" "${shard[@]}" --no-tests pass --run-ignored all -E \
    'package(weir-tests) & test(/^(savepoints::|recovery::|compatibility::sql|unaligned::|availability::(rescale|handover)|sql::nexmark_res)/)'
  browser --shard "$1" --pass-with-no-tests
  python --shard "$1"
}

case "${1:-}" in
  short)
    build
    prepare_rust short
    # These two suites mostly wait, so they run beside the Rust tests.
    log=$WEIR_CACHE/clients.log
    "${interruptible[@]}" tools/test.sh clients >"$log" 2>&1 &
    rust Rust
    wait $! || failed+=("browser or Python")
    cat "$log"
    ;;
  full) full "${@:2}" ;;
  crate)
    tools/setup.sh unit
    # Selecting the package alone would change the features of its dependencies, and compile them again.
    exec tools/cargo.sh nextest run --locked --workspace --exclude weir-fuzz --lib -E "package(=$2)" "${@:3}"
    ;;
  clients)
    browser --grep-invert @long
    python -m "not long"
    ;;
  rust)
    build
    prepare_rust short
    rust Rust "${@:2}"
    ;;
  browser | python)
    build
    "$@"
    ;;
  *)
    sed -n 's/^# Usage: /usage: /p' "$0" >&2
    exit 2
    ;;
esac
report
