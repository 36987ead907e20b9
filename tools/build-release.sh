#!/usr/bin/env bash
# Builds the binary of a released commit into $WEIR_CACHE/released/COMMIT/weir, unless it is there.
# Usage: tools/build-release.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/.."
commit=$1
compilers=$PWD/tools/cxx:/usr/lib/ccache
export CCACHE_DIR=${CCACHE_DIR:-${WEIR_CACHE:-$HOME/.cache/weir}/ccache} WEIR_COMMIT=$commit
directory=${WEIR_CACHE:-$HOME/.cache/weir}/released/$commit
[ ! -x "$directory/weir" ] || exit 0
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
  echo "commit $commit is not in this clone: run 'git fetch --unshallow'" >&2
  exit 1
fi
mkdir -p "$directory/source"
git archive "$commit" | tar -x -C "$directory/source"
# A target directory of its own: a shared one would replace the current binary.
(cd "$directory/source" && PATH=$compilers:$PATH cargo build --locked --package weir --target-dir target)
mv "$directory/source/target/debug/weir" "$directory/weir"
rm -rf "$directory/source"
