#!/usr/bin/env bash
# Runs Cargo on a copy of the checkout in $WEIR_CACHE/source, which is updated by content.
# Cargo decides by modification times. With the copy, a fresh clone or a rebase recompiles only what differs,
# and checkouts that share the target directory never get each other's code.
# With WEIR_BLESS set, files that the tests write are copied back.
set -euo pipefail
checkout=$(realpath "$(dirname "$0")/..")
WEIR_CACHE=$(realpath -m "${WEIR_CACHE:-$HOME/.cache/weir}")
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-$WEIR_CACHE/target}")
export WEIR_CACHE CARGO_TARGET_DIR
source=$WEIR_CACHE/source
mkdir -p "$source"
# The copy must not change until Cargo has ended. With --close, servers that a test leaves behind do not keep the lock.
if [ "${WEIR_LOCKED_CHECKOUT:-}" != "$checkout" ]; then
  flock --nonblock "$source.lock" true || echo "waiting for another build or test run that uses $WEIR_CACHE" >&2
  WEIR_LOCKED_CHECKOUT=$checkout exec flock --close "$source.lock" "$0" "$@"
fi
rsync --recursive --links --perms --checksum --delete-after --force \
  --exclude=/.git --filter=':- .gitignore' "$checkout/" "$source/"

# The copy has no repository in which `weir --version` could find its commit.
if [ -z "${WEIR_COMMIT:-}" ] && [ -e "$checkout/.git" ]; then
  WEIR_COMMIT=$(git -C "$checkout" rev-parse --short=12 HEAD 2>/dev/null) || true
fi
export WEIR_COMMIT=${WEIR_COMMIT:-unknown}
# RocksDB takes long to compile: tools/cxx makes that shorter, and ccache once.
export PATH=$source/tools/cxx:/usr/lib/ccache:$WEIR_CACHE/tools/bin:$PATH
export CCACHE_DIR=${CCACHE_DIR:-$WEIR_CACHE/ccache} CCACHE_MAXSIZE=${CCACHE_MAXSIZE:-3G}
# Each profile builds librdkafka in a directory of its own, which would otherwise miss the cache.
export CCACHE_NOHASHDIR=1

cd "$source"
. tools/rocksdb.sh
case " $* " in
  # These builds leave this machine, so they always contain RocksDB.
  *" --release "* | *" --profile"[\ =]"release "* | *" --profile"[\ =]"dist "*) ;;
  *" --profile"[\ =]"simulation "*) use_prebuilt_rocksdb ;;
  *)
    use_prebuilt_rocksdb
    # Clippy is also a compiler. A separate `cargo clippy` would check every dependency again.
    export RUSTC_WORKSPACE_WRAPPER=${RUSTC_WORKSPACE_WRAPPER-clippy-driver}
    ;;
esac
[ -n "${WEIR_BLESS:-}" ] || exec cargo "$@"
started=$(mktemp)
copy_back() {
  find . -path ./target -prune -o -type f -newer "$started" -print0 | rsync --perms --from0 --files-from=- . "$checkout/"
  rm "$started"
}
trap copy_back EXIT
cargo "$@"
