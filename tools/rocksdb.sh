# shellcheck shell=bash
# conda-forge's build of the RocksDB version in ./Cargo.lock, which saves development builds about eight minutes on two cores.
# Sourced, never run. WEIR_ROCKSDB=source turns it off.
rocksdb_version=$(sed -n '/^name = "librocksdb-sys"/{n;s/.*+\(.*\)"/\1/p}' Cargo.lock)
rocksdb_prefix=${WEIR_CACHE:-$HOME/.cache/weir}/rocksdb-$rocksdb_version

# RUSTFLAGS would replace the flag that records the library's directory in the binary.
allows_prebuilt_rocksdb() { [ "${WEIR_ROCKSDB:-}" != source ] && [ -z "${RUSTFLAGS:-}" ] && [ "$(uname -m)" = x86_64 ]; }

install_prebuilt_rocksdb() {
  allows_prebuilt_rocksdb && [ ! -e "$rocksdb_prefix/.whole" ] && command -v micromamba >/dev/null || return 0
  echo "installing: RocksDB $rocksdb_version"
  if micromamba create -qy -p "$rocksdb_prefix" -c conda-forge "rocksdb=$rocksdb_version=*_default"; then
    touch "$rocksdb_prefix/.whole"
  else
    echo "RocksDB $rocksdb_version is not available and will be compiled" >&2
  fi
}

use_prebuilt_rocksdb() {
  allows_prebuilt_rocksdb && [ -e "$rocksdb_prefix/.whole" ] || return 0
  export ROCKSDB_LIB_DIR=$rocksdb_prefix/lib
  export CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUSTFLAGS="-C link-arg=-Wl,-rpath,$ROCKSDB_LIB_DIR"
}
