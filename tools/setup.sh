#!/usr/bin/env bash
# Installs what building and testing need and is missing: Debian packages, for the tests also the services' runtimes.
# Usage: tools/setup.sh build|dashboard|workspace|package|lint|test|bench
# build: the binary alone. workspace: the tests' and benchmarks' code as well, without the services.
# lint and test also install cargo-deny, ruff and cargo-nextest into $WEIR_CACHE/tools/bin, and, like dashboard, Node.js.
# bench also installs DuckDB.
set -euo pipefail
packages=()
want() { # want PACKAGE COMMAND-OR-FILE
  command -v "$2" >/dev/null 2>&1 || [ -e "$2" ] || packages+=("$1")
}
want build-essential g++
want build-essential make
want ccache ccache
ls /usr/lib/llvm-*/lib/libclang.so >/dev/null 2>&1 || packages+=(libclang-dev)
# For librdkafka. The workspace builds it with Kerberos.
want pkg-config pkg-config
want libssl-dev /usr/include/openssl/ssl.h
want openssl /usr/bin/openssl
want zlib1g-dev /usr/include/zlib.h
[ "${1:-build}" = build ] || want libsasl2-dev /usr/include/sasl/sasl.h
[[ ! "${1:-build}" =~ ^(dashboard|lint|test|bench)$ ]] || want curl curl
if [ "${1:-build}" = test ]; then
  want openjdk-17-jdk-headless javac
  want maven mvn
  want zstd zstd
  want chromium chromium
  # With micromamba, tests/services/kube.sh installs etcd itself.
  command -v micromamba >/dev/null || want etcd-server etcd
  compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || packages+=(postgresql)
  want mariadb-server-core mariadbd
  want mariadb-client-core mariadb
  want krb5-kdc /usr/sbin/krb5kdc
  want krb5-admin-server /usr/sbin/kadmin.local
  want krb5-user kinit
  compgen -G '/usr/lib/*/sasl2/libgssapiv2.so' >/dev/null || packages+=(libsasl2-modules-gssapi-mit)
fi
if [[ "${1:-build}" =~ ^(test|lint|package|bench)$ ]]; then
  want python3 python3
  python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3-venv)
fi
if [[ "${1:-build}" =~ ^(bench|lint)$ ]]; then
  want openjdk-17-jdk-headless javac
  want maven mvn
fi
if [[ "${1:-build}" =~ ^(bench|test)$ ]]; then
  want python3-pip pip
  want unzip unzip
  # For the S3 server.
  want golang go
fi
if [ ${#packages[@]} -gt 0 ]; then
  sudo=; [ "$(id -u)" = 0 ] || sudo=sudo
  echo "installing: ${packages[*]}"
  $sudo apt-get update -qq
  DEBIAN_FRONTEND=noninteractive $sudo apt-get install -y -qq --no-install-recommends "${packages[@]}"
fi
if ! command -v cargo >/dev/null 2>&1; then
  echo "cargo is missing: install Rust with rustup (https://rustup.rs), then run this again" >&2
  exit 1
fi
[[ ! "${1:-build}" =~ ^(dashboard|lint|test)$ ]] || "$(dirname "$0")/setup-node.sh"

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
# Extracted from Debian's package, because installing that would start a Prometheus server.
promtool() {
  local bin=${WEIR_CACHE:-$HOME/.cache/weir}/tools/bin download sudo=
  [ ! -x "$bin/promtool" ] || return 0
  echo "installing: promtool"
  [ "$(id -u)" = 0 ] || sudo=sudo
  download=$(mktemp -d)
  mkdir -p "$bin"
  (cd "$download" && { apt-get download -qq prometheus || { $sudo apt-get update -qq && apt-get download -qq prometheus; }; })
  dpkg-deb --fsys-tarfile "$download"/*.deb | tar -x -C "$bin" --strip-components=3 ./usr/bin/promtool
  rm -rf "$download"
}
[ "${1:-build}" != test ] || promtool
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
    python_tool ruff 0.14.10
    ;;
  test) cargo_tool cargo-nextest 0.9.132 ;;
  bench) "$(dirname "$0")/../tests/bench/duckdb/setup.sh" >/dev/null ;;
esac
