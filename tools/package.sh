#!/usr/bin/env bash
# Writes weir-VERSION-ARCH.tar.gz, the Helm chart weir-VERSION.tgz and the Python wheel.
# Usage, from the top of the checkout: tools/package.sh BINARY OUTPUT-DIRECTORY
# WEIR_IMAGE names the image repository that the chart uses by default.
set -euo pipefail
binary=$1 output=$2
read -r _ version _ < <("$binary" --version)
name=weir-$version-$(uname -m)
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
root=$stage/$name

mkdir -p "$root/bin" "$root/completions" "$output"
strip -o "$root/bin/weir" "$binary"
"$binary" completions bash >"$root/completions/weir.bash"
"$binary" completions zsh >"$root/completions/_weir"
"$binary" completions fish >"$root/completions/weir.fish"
# The manual, and every page and file that it links to.
git ls-files -z LICENSE '*.md' docs examples deploy proto/weir tests/msf/main.tf \
  tests/programs/task/itcases/{known-failures.txt,resources/classes.txt} | xargs -0 cp --parents -t "$root"

archive() { tar --sort=name --owner=0 --group=0 --numeric-owner -czf "$@" && echo "$1"; }
archive "$output/$name.tar.gz" -C "$stage" "$name"
chart_version=$(sed -n 's/^version: //p' deploy/helm/weir/Chart.yaml)
cp -rL deploy/helm/weir "$stage/weir"
[ -z "${WEIR_IMAGE:-}" ] || sed -i "s|^  repository: weir\$|  repository: ${WEIR_IMAGE,,}|" "$stage/weir/values.yaml"
archive "$output/weir-$chart_version.tgz" -C "$stage" --exclude=weir/ci weir
tools/python-wheel.sh "$binary" "$output"
