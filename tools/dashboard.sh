#!/usr/bin/env bash
# Builds, lints or tests the web dashboard. Run it through make, which puts a suitable Node.js on the PATH.
# Usage: tools/dashboard.sh build DIRECTORY | lint | test [PLAYWRIGHT-ARGUMENT...]
set -euo pipefail
cd "$(dirname "$0")/../service/dashboard"

digest() { find "$@" -path src/gen -prune -o -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum; }
is_current() { [ "$(cat "$1" 2>/dev/null)" = "$2" ]; }

install_packages() {
  local stamp=node_modules/.weir-installed wanted
  wanted=$(digest package.json package-lock.json)
  is_current "$stamp" "$wanted" && return
  echo "installing: the dashboard's npm packages"
  npm ci --include=dev --prefer-offline --loglevel=error
  echo "$wanted" >"$stamp"
}

# Unchanged sources leave the directory untouched, so that Cargo does not link the binary again.
build() {
  local output=$1 wanted
  wanted=$(digest .npmrc buf.gen.yaml index.html package*.json public src tsconfig.json vite.config.ts ../../proto/weir)
  [ -f "$output/index.html" ] && is_current "$output.stamp" "$wanted" && return
  install_packages
  rm -f "$output.stamp"
  npm run --silent build -- --outDir "$output" --emptyOutDir --logLevel warn
  echo "$wanted" >"$output.stamp"
}

case "${1:-}" in
  build) build "$2" ;;
  lint)
    install_packages
    npm run --silent lint
    ;;
  test)
    install_packages
    export WEIR_BIN=${WEIR_BIN:-${CARGO_TARGET_DIR:-${WEIR_CACHE:-$HOME/.cache/weir}/target}/debug/weir}
    npm run --silent test -- "${@:2}"
    ;;
  *)
    echo "usage: $0 build DIRECTORY | lint | test [PLAYWRIGHT-ARGUMENT...]" >&2
    exit 2
    ;;
esac
