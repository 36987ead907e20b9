#!/usr/bin/env bash
# Reads a table with a release of Iceberg's Java library. Usage: iceberg-java.sh VERSION [METADATA-FILE COLUMN]
NAME=iceberg-java; . "$(dirname "$0")/common.sh"
DIR="$WEIR_CACHE/$NAME-$1"
mkdir -p "$WEIR_CACHE"
( flock 9; once "$DIR" maven_jars "org.apache.iceberg:iceberg-core:$1 org.slf4j:slf4j-nop:2.0.20" ) 9>"$WEIR_CACHE/.$NAME.install.lock"
[ $# -gt 1 ] || exit 0
exec java -XX:TieredStopAtLevel=1 -cp "$DIR/lib/*" "$(dirname "$0")/IcebergScan.java" "${@:2}"
