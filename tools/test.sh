#!/usr/bin/env bash
# Installs what the tests need, builds them and runs them. Run it through make.
# Usage: tools/test.sh short | full [TEXT...] | crate NAME [TEXT] | rust|browser|python [ARGUMENT...]
# The arguments of the last form go to `cargo nextest run`, Playwright or pytest. `full` reads ALL, SHARD and ROTATION.
set -euo pipefail
cd "$(dirname "$0")/.."
export WEIR_CACHE=${WEIR_CACHE:-$HOME/.cache/weir}
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$WEIR_CACHE/target} PATH=$WEIR_CACHE/tools/bin:$PATH
# Each commit, and each run of the full tier, tries other random faults. A failed test prints its seed.
[ "${1:-}" != full ] || WEIR_SEEDS=${WEIR_SEEDS:-$(date +%s)}
export WEIR_SEEDS=${WEIR_SEEDS-$((16#$(git rev-parse --short=7 HEAD 2>/dev/null || echo 1)))}
phase=tools/phase.sh
weir=$CARGO_TARGET_DIR/debug/weir
targets=(--locked --workspace --exclude weir-fuzz --lib --bins --tests)
shared=(tests/services/shared.sh run)
# A background job would otherwise ignore Ctrl-C.
interruptible=(env --default-signal=INT)
failed=()
repeat=WEIR_SEEDS=$WEIR_SEEDS

refuse() { echo "$1" >&2 && exit 2; }
nextest() { tools/cargo.sh nextest "$1" "${targets[@]}" "${@:2}"; }

build() {
  $phase "test: install packages" tools/setup.sh test
  $phase "build: binary" tools/cargo.sh build --locked --workspace --bin weir
}

# Before the tests, so that a first run does not spend a test's time limit on downloads.
prepare_rust() { # prepare_rust short|full
  local log=$WEIR_CACHE/install.log
  "${interruptible[@]}" $phase "test: install services" tests/services/install.sh "$1" "$weir" >"$log" 2>&1 &
  $phase "build: tests" tools/cargo.sh nextest run "${targets[@]}" --no-run
  # For the example `cpu-time`. Selecting it alone would compile some dependencies again.
  [ -z "${WEIR_TIMINGS:-}" ] || tools/cargo.sh build --locked --workspace --all-targets
  wait $! || { cat "$log" >&2 && exit 1; }
  # Otherwise the fsync calls of the first tests wait for gigabytes of build output.
  sync
}

# A failure does not stop the other suites.
suite() { $phase "test: $1" "${@:2}" || failed+=("$1"); }
report() { [ ${#failed[@]} = 0 ] || { echo "failed with $repeat: ${failed[*]}" >&2 && exit 1; }; }

rust() { # rust NAME ARGUMENT...
  local runner=()
  [ -z "${WEIR_TIMINGS:-}" ] || runner=(--config "target.'cfg(all())'.runner = ['$CARGO_TARGET_DIR/debug/examples/cpu-time']")
  suite "$1" "${shared[@]}" tools/cargo.sh nextest run "${targets[@]}" "${runner[@]}" "${@:2}"
  local report=$WEIR_CACHE/source/target/nextest/junit.xml
  [ -z "${WEIR_TIMINGS:-}" ] || [ ! -e "$report" ] || mv "$report" "$WEIR_TIMINGS/$1.xml"
}
browser() {
  PLAYWRIGHT_JUNIT_OUTPUT_FILE=${WEIR_TIMINGS:+$WEIR_TIMINGS/browser.xml} suite browser "${shared[@]}" tools/dashboard.sh test "$@"
}
python() { suite Python tools/python-test.sh ${WEIR_TIMINGS:+"--junit-xml=$WEIR_TIMINGS/python.xml"} "$@"; }

full() { # full [TEXT...]
  . tools/test-rotation.sh
  local shard=${SHARD:-1/1} rotation=${ROTATION:-} selection eviction_part
  local evicting='savepoints::|recovery::|compatibility::sql|unaligned::|availability::(rescale|handover)'
  if [[ ! $shard =~ ^([1-9][0-9]*)/([1-9][0-9]*)$ ]] || ((BASH_REMATCH[1] > BASH_REMATCH[2])); then
    refuse "SHARD is '$shard': expected I/N with I from 1 to N, such as 2/8"
  fi
  [[ $rotation =~ ^[1-$ROTATIONS]?$ ]] || refuse "ROTATION is '$rotation': expected a number from 1 to $ROTATIONS"
  [[ ${ALL:-} =~ ^1?$ ]] || refuse "ALL is '$ALL': expected 1"
  [ -z "${SHARD:-}" ] || [ -n "${ALL:-}" ] || refuse "SHARD divides a run of all tests: add ALL=1"
  [ -z "$rotation" ] || [ -z "${ALL:-}$*" ] || refuse "ROTATION cannot be combined with ALL or TEST"
  export WEIR_TEST_FULL=1 WEIR_RANDOM_SECONDS=${WEIR_RANDOM_SECONDS:-120}
  export WEIR_RANDOM_FIRST=${WEIR_RANDOM_FIRST:-${WEIR_SEEDS%%[, ]*}000000}
  [ -z "${ALL:-}" ] || export WEIR_TEST_ALL=1
  tools/setup.sh test full
  build
  prepare_rust full
  if [ -n "${ALL:-}$*" ]; then
    # By hash, a test stays in its shard when others are added.
    selection=(--partition "hash:$shard" "$@") eviction_part=hash:$shard
    # When every batch evicts, this test is too slow for a rotation.
    evicting+='|sql::nexmark_res'
    repeat+="${ALL:+ ALL=1}${SHARD:+ SHARD=$SHARD}${1:+ TEST='$*'}"
  else
    check_guarantees
    rotation=${rotation:-$(next_rotation)}
    selection=(-E "$(rotation_filter "$rotation")") eviction_part=slice:$rotation/$ROTATIONS
    repeat+=" ROTATION=$rotation"
  fi
  echo "to repeat this run: $repeat"
  rust Rust --profile full --run-ignored all "${selection[@]}"
  # The restore and rescale tests again, with a memory budget at which every batch evicts.
  WEIR_TEST_MEMORY_BYTES=1 rust "Rust with eviction" --profile full --run-ignored all --no-tests pass --partition "$eviction_part" "$@" -E \
    "package(weir-tests) & test(/^($evicting)/)"
  [ $# = 0 ] || return 0
  browser --shard "$shard" --pass-with-no-tests
  python --shard "$shard"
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
