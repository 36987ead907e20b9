#!/usr/bin/env bash
# Builds $CARGO_TARGET_DIR/dist/weir with OpenSSL, zlib and libstdc++ linked statically. Arguments go to Cargo.
set -euo pipefail
cd "$(dirname "$0")/.."
# The linker takes a library from the first directory that has it, and this one has only the static libstdc++.
libraries=$CARGO_TARGET_DIR/static-libraries
mkdir -p "$libraries"
ln -sf "$(c++ -print-file-name=libstdc++.a)" "$libraries/"
tools/cargo.sh rustc --locked --profile dist --package weir --features vendored "$@" -- -L "native=$libraries"

needed=$(readelf --dynamic "$CARGO_TARGET_DIR/dist/weir")
if grep -E 'NEEDED.*lib(ssl|crypto|z|stdc\+\+)\.' <<<"$needed" >&2; then
  echo "The binary still needs these shared libraries." >&2
  exit 1
fi
