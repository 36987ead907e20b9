#!/usr/bin/env bash
# PyIceberg, an independent reader and writer of Iceberg tables. Without arguments, installs it and prints its directory.
# Otherwise runs tests/interop/iceberg_peer.py with the arguments.
NAME=pyiceberg; . "$(dirname "$0")/common.sh"
# PyIceberg requires a pyiceberg-core below 0.11.
PACKAGES="pyiceberg==0.12.0 pyiceberg-core==0.10.1 pyarrow==27.0.0 boto3==1.45.15"
DIR="$WEIR_CACHE/pyiceberg-$(sha256sum <<< "$PACKAGES" | cut -c1-8)"
mkdir -p "$WEIR_CACHE"
( flock 9; pip_venv "$PACKAGES" "$DIR" ) 9>"$WEIR_CACHE/.$NAME.install.lock"
[ $# -gt 0 ] || { echo "$DIR"; exit; }
exec "$DIR/bin/python" "$(dirname "$0")/../interop/iceberg_peer.py" "$@"
