#!/usr/bin/env bash
# Independent implementations of formats, and moto. Without arguments, installs them and prints their directory.
# Otherwise runs tests/interop/peer.py with the arguments.
NAME=format-peer; . "$(dirname "$0")/common.sh"
PACKAGES="protobuf==7.37.1 grpcio-tools==1.86.1 confluent-kafka[avro,json,protobuf]==2.16.2 fastavro==1.16.0 aws-glue-schema-registry==1.1.3
  moto[glue]==5.2.7 flask flask-cors"
DIR="$WEIR_CACHE/format-peer-$(sha256sum <<< "$PACKAGES" | cut -c1-8)"
mkdir -p "$WEIR_CACHE"
( set -f; flock 9; pip_venv "$PACKAGES" "$DIR" ) 9>"$WEIR_CACHE/.$NAME.install.lock"
[ $# -gt 0 ] || { echo "$DIR"; exit; }
exec "$DIR/bin/python" "$(dirname "$0")/../interop/peer.py" "$@"
