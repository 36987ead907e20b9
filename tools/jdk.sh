#!/usr/bin/env bash
# Prints the home of a JDK of one feature release, and installs it into $WEIR_CACHE/tools if the system has none.
# Usage: tools/jdk.sh 25
set -euo pipefail
version=$1
tools=${WEIR_CACHE:-$HOME/.cache/weir}/tools
root=$tools/jdk-$version

print_installed() {
  local home javac
  javac=$(realpath -e "$(command -v javac)" 2>/dev/null) || true
  for home in "${JAVA_HOME:-}" "${javac%/bin/javac}" /usr/lib/jvm/* "$root/lib/jvm" "$root"; do
    if [ -x "$home/bin/javac" ] && grep -qs "^JAVA_VERSION=\"${version}[.\"]" "$home/release"; then
      realpath "$home"
      return
    fi
  done
  return 1
}

download() {
  local url sum
  stage=$(mktemp -d "$tools/jdk.XXXXXX")
  trap 'rm -rf "$stage"' EXIT
  url=https://api.adoptium.net/v3/binary/latest/$version/ga/linux/$(uname -m | sed s/x86_64/x64/)/jdk/hotspot/normal/eclipse
  url=$(curl -fsS --retry 3 -o /dev/null -w '%{redirect_url}' "$url") &&
    sum=$(curl -fsSL --retry 3 "$url.sha256.txt") &&
    curl -fsSL --retry 3 -o "$stage/jdk.tar.gz" "$url" &&
    sha256sum --check --quiet <<<"${sum%% *}  $stage/jdk.tar.gz" &&
    tar -xzf "$stage/jdk.tar.gz" -C "$stage" &&
    rm -rf "$root" && mv "$stage"/jdk-* "$root"
}

print_installed && exit
mkdir -p "$tools"
exec 9>"$root.lock"
flock 9
print_installed && exit
{
  echo "installing: JDK $version"
  { command -v micromamba >/dev/null && micromamba create -qy -p "$root" -c conda-forge "openjdk=$version"; } || download || true
} >&2
print_installed && exit
echo "cannot download JDK $version: install it into /usr/lib/jvm, then run this again" >&2
exit 1
