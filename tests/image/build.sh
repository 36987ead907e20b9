#!/usr/bin/env bash
# Builds the Dockerfile's runtime stages around a binary, without a container registry or a daemon.
# Usage, as root from the top of the checkout: tests/image/build.sh BINARY WORK-DIRECTORY
set -euo pipefail
binary=$1 work=$2
buildah() { command buildah --root "$work/storage" --runroot "$work/state" --storage-driver overlay "$@"; }
buildah rm --all

base=python:3.15-slim-bookworm
if ! buildah inspect --type image "$base" >/dev/null 2>&1; then
  container=$(buildah from scratch)
  root=$(buildah mount "$container")
  debootstrap --variant=minbase --include=ca-certificates,libbz2-1.0,libffi8,libsqlite3-0,libssl3,tzdata bookworm "$root"
  # This host's Python takes the place of the official image's.
  prefix=$("${WEIR_IMAGE_PYTHON:?}" -c 'import sys; print(sys.base_prefix)')
  [ "$prefix" != /usr ] || { echo "the images need a Python 3.15 with a directory of its own, as pyenv and micromamba install it" >&2; exit 1; }
  cp -a "$prefix/." "$root/opt/cpython"
  for name in python python3 python3.15; do ln -s /opt/cpython/bin/python3.15 "$root/usr/local/bin/$name"; done
  rm -f "$root"/var/cache/apt/archives/*.deb
  # Downloads during the build must trust what this host trusts.
  [ ! -d /usr/local/share/ca-certificates ] || cp -rL /usr/local/share/ca-certificates "$root/usr/local/share"
  chroot "$root" update-ca-certificates
  printf '[global]\ncert = /etc/ssl/certs/ca-certificates.crt\n' >"$root/etc/pip.conf"
  buildah config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
  buildah commit --rm "$container" "$base"
fi

# This host's JDK takes the place of Temurin's images.
if ! buildah inspect --type image eclipse-temurin:25-jre >/dev/null 2>&1; then
  container=$(buildah from scratch)
  root=$(buildah mount "$container")
  mkdir -p "$root/opt/java"
  rsync -aL --exclude src.zip --exclude jmods "${WEIR_IMAGE_JDK:?}/" "$root/opt/java/openjdk"
  buildah commit --rm "$container" eclipse-temurin:25-jdk
  buildah tag eclipse-temurin:25-{jdk,jre}
fi

build() { # IMAGE CONTEXT BINARY DOCKERFILE FLINK-INSTALL TARGET...
  local image=$1 context=$2 binary=$3 dockerfile=$4 flink=$5 stamp=$work/storage/inputs-$1 run_path inputs target
  rm -rf "${context:?}/lib" && mkdir -p "$context/lib"
  strip -o "$context/weir" "$binary"
  # A development binary may load RocksDB from the build cache. The image must supply all system libraries itself.
  run_path=$(patchelf --print-rpath "$context/weir")
  if [ -n "$run_path" ]; then
    ldd "$binary" | awk -v prefix="$run_path/" 'index($3, prefix) == 1 {print $3}' | xargs -r cp -L -t "$context/lib"
    patchelf --set-rpath /opt/lib "$context/weir"
  fi
  {
    printf 'FROM scratch AS build\nCOPY weir /src/bin/weir\n'
    sed -n "/^FROM $base /,\$p" "$dockerfile" | sed '/^COPY --from=build /i COPY lib /opt/lib'
  } >"$context/Dockerfile"

  # Even a fully cached build reads gigabytes.
  inputs=$(find "$context" "$0" -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum)
  [ "$inputs" != "$(cat "$stamp" 2>/dev/null)" ] || return 0
  rm -f "$stamp"
  # Tags keep the layers of the intermediate stages from being pruned.
  for target in "${@:6}"; do
    buildah bud --isolation chroot --pull-never --layers --build-arg "FLINK_INSTALL=$flink" \
      --target "$target" --tag "$image:$target" "$context"
  done
  buildah rmi --prune
  echo "$inputs" >"$stamp"
}

mkdir -p "$work/context/languages"
rsync -a --delete --exclude __pycache__ --exclude '.*' --exclude /python/tests languages/python "$work/context/languages"
build weir "$work/context" "$binary" deploy/docker/Dockerfile '1.20 --python' build python-packages pyflink-packages flink-libraries flink base
