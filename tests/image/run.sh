#!/usr/bin/env bash
# Builds the images around a binary, and tests them in namespaces that end with the run.
# Usage: tests/image/run.sh BINARY [PYTEST-ARGUMENT...]
set -euo pipefail
binary=$(realpath -e "$1")
cd "$(dirname "$0")/../.."
export WEIR_CACHE=${WEIR_CACHE:-$HOME/.cache/weir}
tools/setup.sh image
tests/services/s3.sh install
helm=$(tests/services/helm.sh)
s3_server=$(printf '%s\n' "$WEIR_CACHE"/versitygw-*/versitygw | sort -V | tail -n 1)
jdk=$(tools/jdk.sh 25)
python=$(tools/python-find.sh latest)
work=$WEIR_CACHE/image
mkdir -p "$work"
sudo=; [ "$(id -u)" = 0 ] || sudo=sudo
isolated=(unshare --mount --pid --fork --kill-child --mount-proc)

exec 9>"$work/lock"
flock 9
echo "building the images; log: $work/build.log"
$sudo "${isolated[@]}" env WEIR_IMAGE_JDK="$jdk" WEIR_IMAGE_PYTHON="$python" tests/image/build.sh "$binary" "$work" >"$work/build.log" 2>&1 || { tail -n 30 "$work/build.log"; exit 1; }
echo "the pods' logs are in $work/runs"
$sudo "${isolated[@]}" --net env WEIR_IMAGE_JDK="$jdk" WEIR_IMAGES="$work" WEIR_HELM="$helm" WEIR_S3_SERVER="$s3_server" \
  /usr/bin/python3 -B -m pytest -v --tb=short -p no:cacheprovider --basetemp "$work/runs" tests/image "${@:2}"
