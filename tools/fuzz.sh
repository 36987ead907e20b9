#!/usr/bin/env bash
# Runs fuzz targets. Usage: tools/fuzz.sh SECONDS [TARGET...]
# Unlike `cargo fuzz run`, this instruments only Weir's crates, so it reuses the compiled
# dependencies and needs no nightly toolchain.
set -euo pipefail
cd "$(dirname "$0")/.."
seconds=$1
shift
[ $# -gt 0 ] || set -- $(basename -s .rs tests/fuzz/fuzz_targets/*.rs)
RUSTC_WORKSPACE_WRAPPER=$PWD/tools/fuzz-rustc.sh tools/cargo.sh build --locked --workspace "${@/#/--example=}"

# Turns the SQL test cases into scripts that plan a job.
sql_seeds() {
  for case in tests/sql/*/*.test; do
    awk '/^== / { printf "%s", closing; closing = ""; copy = 0 }
         /^== (side )?table / { printf "CREATE TABLE %s (", $NF; closing = ") WITH (" q "connector" q " = " q "datagen" q ");\n"; copy = 1; next }
         /^== statements/ { copy = 1; next }
         /^== sql/ { print "CREATE TABLE output WITH (" q "connector" q " = " q "blackhole" q ") AS"; copy = 1; next }
         copy' q="'" "$case" >"$1/seed-$(basename "$case")"
  done
}

for target in "$@"; do
  corpus=tests/fuzz/corpus/$target
  mkdir -p "$corpus" "tests/fuzz/artifacts/$target"
  case $target in
    sql_script) sql_seeds "$corpus" ;;
    manifest) find tests/data -name _metadata | while read -r file; do cp "$file" "$corpus/seed-${file//\//-}"; done ;;
    *) cp "tests/fuzz/seeds/$target"/* "$corpus" ;;
  esac
  echo "fuzzing $target for $seconds s"
  "$CARGO_TARGET_DIR/debug/examples/$target" "$corpus" -max_total_time="$seconds" -timeout=20 -rss_limit_mb=1500 \
    -artifact_prefix="tests/fuzz/artifacts/$target/" -verbosity=0 -print_funcs=0 -print_final_stats=1
done
