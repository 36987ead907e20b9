#!/usr/bin/env bash
# Builds the binary of a released commit into $WEIR_CACHE/released/COMMIT/weir, unless it is there.
# Usage: tools/build-release.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/.."
commit=$1
tools=$PWD/tools
export CCACHE_DIR=${CCACHE_DIR:-${WEIR_CACHE:-$HOME/.cache/weir}/ccache} WEIR_COMMIT=$commit
directory=${WEIR_CACHE:-$HOME/.cache/weir}/released/$commit
[ ! -x "$directory/weir" ] || exit 0
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
  echo "commit $commit is not in this clone: run 'git fetch --unshallow'" >&2
  exit 1
fi
mkdir -p "$directory/source"
git archive "$commit" | tar -x -C "$directory/source"
cd "$directory/source"
. "$tools/rocksdb.sh"
use_prebuilt_rocksdb
# Upgrade tests need no speed, and optimizing is most of the build.
sed -i '/^\[profile.dev\]/,/^\[profile.release\]/{s/opt-level = 1/opt-level = 0/;s/opt-level = 3/opt-level = 1/}' Cargo.toml
# A target directory of its own: a shared one would replace the current binary.
PATH=$tools/cxx:/usr/lib/ccache:$PATH CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_LTO=off CARGO_PROFILE_DEV_DEBUG=false \
  cargo build --locked --package weir --target-dir target
mv target/debug/weir "$directory/weir"
rm -rf "$directory/source"
