#!/usr/bin/env bash
# Runs a SQL script on an embedded Flink with the Kafka connector, the Confluent formats and the classes of the sample .proto files.
# Usage: flink-sql.sh SCRIPT
NAME=flink-sql; . "$(dirname "$0")/common.sh"
TESTS="$(cd "$(dirname "$0")/.." && pwd)"
FLINK=$("$TESTS/bench/flink/setup.sh"); VERSION=${FLINK##*-}
PROTOBUF=4.32.1
DIR="$WEIR_CACHE/flink-formats-$VERSION-$PROTOBUF"
fetch() {
  local artifact
  for artifact in org.apache.flink:flink-{protobuf,sql-avro-confluent-registry}:"$VERSION" "com.google.protobuf:protobuf-java:$PROTOBUF" \
    "com.google.protobuf:protoc:$PROTOBUF:exe:linux-$(uname -m | sed s/aarch64/aarch_64/)"; do
    mvn -q -B dependency:copy -Dartifact="$artifact" -DoutputDirectory="$1" >&2 || return
  done
  install "$1"/protoc-*.exe "$1/protoc"
}
need mvn
once "$DIR" fetch
BUILD=$(mktemp -d); trap 'rm -rf "$BUILD"' EXIT
CLASSES="$BUILD:$DIR/*:$FLINK/home/lib/*"
PROTO="$TESTS/samples/interop/proto"
WELL_KNOWN=$(echo "$("$TESTS/services/format-peer.sh")"/lib/*/site-packages/grpc_tools/_proto)
find "$PROTO" -name '*.proto' -exec "$DIR/protoc" -I "$PROTO" -I "$WELL_KNOWN" --java_out="$BUILD" {} +
find "$BUILD" "$TESTS/interop" -name '*.java' -exec "$FLINK/jdk/bin/javac" -J-XX:TieredStopAtLevel=1 -proc:none -nowarn -d "$BUILD" -cp "$CLASSES" {} +
"$FLINK/jdk/bin/java" -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx1g -Duser.timezone=UTC --add-opens=java.base/java.{util,lang}=ALL-UNNAMED \
  -Djava.io.tmpdir="$BUILD" -cp "$CLASSES" RunSql "$1"
