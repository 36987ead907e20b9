#!/usr/bin/env bash
# Links Node.js and npm into $WEIR_CACHE/tools/bin if the installed version is too old for the dashboard.
set -euo pipefail
version=26.15.1
# The oldest that service/dashboard/package.json accepts.
major=${version%%.*}
tools=${WEIR_CACHE:-$HOME/.cache/weir}/tools
root=$tools/node-$major

# Links to another version would hide the system's Node.js.
[ "$tools/bin/node" -ef "$root/bin/node" ] || rm -f "$tools"/bin/{node,npm,npx}
installed=$(node -p process.versions.node 2>/dev/null) || installed=0
((${installed%%.*} >= major)) && command -v npm >/dev/null && exit

download() {
  local name file
  name=node-v$version-linux-$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
  stage=$(mktemp -d "$tools/node.XXXXXX")
  trap 'rm -rf "$stage"' EXIT
  for file in "$name.tar.gz" SHASUMS256.txt; do
    if ! curl -fsSL --retry 3 -o "$stage/$file" "https://nodejs.org/dist/v$version/$file"; then
      echo "cannot download Node.js: install version $major and npm, then run this again" >&2
      exit 1
    fi
  done
  (cd "$stage" && sha256sum --check --ignore-missing --quiet SHASUMS256.txt && tar -xzf "$name.tar.gz")
  rm -rf "$root"
  mv "$stage/$name" "$root"
}

mkdir -p "$tools/bin"
if [ ! -x "$root/bin/npm" ]; then
  [ "$installed" = 0 ] || echo "found Node.js $installed, but the dashboard needs $major or later, with npm"
  echo "installing: Node.js $major"
  { command -v micromamba >/dev/null && micromamba create -qy -p "$root" -c conda-forge "nodejs=$major"; } || download
fi
ln -sf "$root"/bin/{node,npm,npx} "$tools/bin/"
