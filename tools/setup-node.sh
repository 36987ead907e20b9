#!/usr/bin/env bash
# Links Node.js and npm into $WEIR_CACHE/tools/bin if the installed version is too old for the dashboard.
set -euo pipefail
version=22.22.3
tools=${WEIR_CACHE:-$HOME/.cache/weir}/tools
root=$tools/node-$version

# The versions that service/dashboard/package.json accepts.
is_suitable='const [a, b] = process.versions.node.split(".").map(Number);
process.exit((a === 20 && b >= 19) || (a === 22 && b >= 13) || a >= 24 ? 0 : 1)'
command -v npm >/dev/null && node -e "$is_suitable" 2>/dev/null && exit

download() {
  local name file
  name=node-v$version-linux-$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
  stage=$(mktemp -d "$tools/node.XXXXXX")
  trap 'rm -rf "$stage"' EXIT
  for file in "$name.tar.gz" SHASUMS256.txt; do
    if ! curl -fsSL --retry 3 -o "$stage/$file" "https://nodejs.org/dist/v$version/$file"; then
      echo "cannot download Node.js: install version 22 and npm, then run this again" >&2
      exit 1
    fi
  done
  (cd "$stage" && sha256sum --check --ignore-missing --quiet SHASUMS256.txt && tar -xzf "$name.tar.gz")
  rm -rf "$root"
  mv "$stage/$name" "$root"
}

mkdir -p "$tools/bin"
if [ ! -x "$root/bin/npm" ]; then
  echo "installing: Node.js $version"
  { command -v micromamba >/dev/null && micromamba create -qy -p "$root" -c conda-forge "nodejs=$version"; } || download
fi
ln -sf "$root"/bin/{node,npm,npx} "$tools/bin/"
