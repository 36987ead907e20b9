#!/usr/bin/env bash
# Installs what building and testing need and is missing: Debian packages, and tools in $WEIR_CACHE.
# Packages need root or sudo. None of them is a system service: tests/services unpacks servers into the cache.
# Usage: tools/setup.sh build|dashboard|workspace|package|lint|unit|test [full]|bench|image
# build: the binary alone. workspace: the tests' and benchmarks' code as well, without the services.
# lint and test also install the linters and cargo-nextest into $WEIR_CACHE/tools/bin, and, like dashboard, Node.js.
# lint, test, bench and image also install a JDK and Maven there. bench also installs DuckDB.
set -euo pipefail
packages=()
want() { # want PACKAGE COMMAND-OR-FILE
  command -v "$2" >/dev/null 2>&1 || [ -e "$2" ] || packages+=("$1")
}
want build-essential g++
want build-essential make
want rsync rsync
want util-linux flock
ls /usr/lib/llvm-*/lib/libclang.so >/dev/null 2>&1 || packages+=(libclang-dev)
# For librdkafka. The workspace builds it with Kerberos.
want pkg-config pkg-config
want libssl-dev /usr/include/openssl/ssl.h
want openssl /usr/bin/openssl
want zlib1g-dev /usr/include/zlib.h
[ "${1:-build}" = build ] || want libsasl2-dev /usr/include/sasl/sasl.h
[[ ! "${1:-build}" =~ ^(dashboard|lint|test|bench)$ ]] || want curl curl
if [ "${1:-build}" = test ]; then
  want zstd zstd
  # The names that service/dashboard/playwright.config.ts looks for.
  [ -n "${WEIR_CHROMIUM:-}" ] || command -v chromium chromium-browser google-chrome google-chrome-stable >/dev/null || packages+=(chromium)
  want mariadb-server-core /usr/sbin/mariadbd
  want mariadb-client-core mariadb
fi
if [ "${2:-}" = full ]; then
  want krb5-user kinit
  compgen -G '/usr/lib/*/sasl2/libgssapiv2.so' >/dev/null || packages+=(libsasl2-modules-gssapi-mit)
fi
if [[ "${1:-build}" =~ ^(test|lint|package|bench)$ ]]; then
  want python3 python3
  python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
fi
if [ "${1:-build}" = package ]; then
  # For OpenSSL's build.
  want perl perl
fi
if [ "${1:-build}" = bench ]; then
  want linux-perf perf
  want valgrind valgrind
fi
if [[ "${1:-build}" =~ ^(bench|test)$ ]]; then
  want python3-pip pip
  want unzip unzip
  # For the S3 server. An old Go only downloads a current one; see need_go in tests/services/common.sh.
  want golang go
fi
if [ "${1:-build}" = image ]; then
  want buildah buildah
  want curl curl
  want debian-archive-keyring /usr/share/keyrings/debian-archive-keyring.gpg
  want debootstrap /usr/sbin/debootstrap
  want golang go
  want iproute2 ip
  want patchelf patchelf
  want python3-pytest /usr/lib/python3/dist-packages/pytest
  want python3-yaml /usr/lib/python3/dist-packages/yaml
  want runc /usr/sbin/runc
fi
can_install() {
  command -v apt-get >/dev/null || return 1
  [ "$(id -u)" != 0 ] || return 0
  # Asks for a password only at a terminal.
  command -v sudo >/dev/null && { sudo -n true 2>/dev/null || { [ -t 0 ] && sudo -v; }; }
}
if [ ${#packages[@]} -gt 0 ]; then
  mapfile -t packages < <(printf '%s\n' "${packages[@]}" | sort -u)
  if ! can_install; then
    echo "Packages are missing. Install them as root, or your system's equivalents, and run this again:" >&2
    echo "  apt-get install --no-install-recommends ${packages[*]}" >&2
    exit 1
  fi
  # Optional: it spares the second compilation of RocksDB, for another profile.
  command -v ccache >/dev/null || packages+=(ccache)
  sudo=; [ "$(id -u)" = 0 ] || sudo=sudo
  echo "installing: ${packages[*]}"
  $sudo apt-get update -qq
  $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${packages[@]}" >/dev/null
fi
if ! command -v cargo >/dev/null 2>&1; then
  echo "cargo is missing: install Rust with rustup (https://rustup.rs), then run this again" >&2
  exit 1
fi
if [ "${1:-build}" = test ] && ! cc -std=c23 -fsyntax-only -x c /dev/null 2>/dev/null; then
  echo "the tests compile C23, which $(cc --version | head -n 1) does not know: install GCC 16 as cc, then run this again" >&2
  exit 1
fi
[[ ! "${1:-build}" =~ ^(dashboard|lint|test)$ ]] || "$(dirname "$0")/setup-node.sh"
[[ ! "${1:-build}" =~ ^(lint|test|bench|image)$ ]] || "$(dirname "$0")/setup-java.sh"
[[ ! "${1:-build}" =~ ^(workspace|lint|unit|test)$ ]] || (cd "$(dirname "$0")/.." && . tools/rocksdb.sh && install_prebuilt_rocksdb)

cargo_tool() { # cargo_tool CRATE VERSION
  local tools=${WEIR_CACHE:-$HOME/.cache/weir}/tools
  local root=$tools/$1-$2
  if [ ! -x "$root/bin/$1" ]; then
    echo "installing: $1 $2"
    # The conda-forge binary saves several minutes of compiling.
    if ! { command -v micromamba >/dev/null && micromamba create -qy -p "$root" -c conda-forge "$1=$2"; }; then
      cargo install --locked --debug --root "$root" --target-dir "$root.build" "$1@$2"
      rm -rf "$root.build"
    fi
  fi
  mkdir -p "$tools/bin"
  ln -sf "$root/bin/$1" "$tools/bin/$1"
}
python_tool() { # python_tool PACKAGE VERSION
  local tools=${WEIR_CACHE:-$HOME/.cache/weir}/tools
  local root=$tools/$1-$2
  if [ ! -x "$root/bin/$1" ]; then
    echo "installing: $1 $2"
    python3 -m venv "$root"
    "$root/bin/pip" install -q --disable-pip-version-check "$1==$2"
  fi
  ln -sf "$root/bin/$1" "$tools/bin/$1"
}
case "${1:-build}" in
  lint)
    cargo_tool cargo-deny 0.19.0
    cargo_tool cargo-machete 0.9.1
    python_tool ruff 0.17.9
    ;;
  unit | test) cargo_tool cargo-nextest 0.9.132 ;;
  bench) "$(dirname "$0")/../tests/bench/duckdb/setup.sh" >/dev/null ;;
esac
