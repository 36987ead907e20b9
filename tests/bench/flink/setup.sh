#!/usr/bin/env bash
# Apache Flink, its SQL gateway, the Kafka, JDBC and Iceberg connectors, Avro, Parquet and the sources in the folders beside this file, into $WEIR_CACHE/flink-VERSION. About a minute;
# afterwards only a changed source is compiled again. Flink comes from its PyPI wheels, the rest from Maven Central. Prints the folder.
# With the argument "s3", also installs the S3 file system into s3-plugins/, for use as FLINK_PLUGINS_DIR.
set -euo pipefail
VERSION="${FLINK_VERSION:-2.3.0}"
KAFKA_CONNECTOR=5.0.0-2.2 # the newest; it names 2.2, and works with 2.3
ICEBERG_CONNECTOR=iceberg-flink-runtime-2.1:1.12.0 # there is none for 2.3, but its sink works there
HERE="$(cd "$(dirname "$0")" && pwd)"
DIR="${WEIR_CACHE:-$HOME/.cache/weir}/flink-$VERSION"

need() {
  for command in "$@"; do
    command -v "$command" >/dev/null || { echo "tests/bench/flink/setup.sh needs '$command': run tools/setup.sh bench" >&2; exit 1; }
  done
}

install_flink() {
  need python3 pip mvn unzip
  rm -rf "$DIR" && mkdir -p "$DIR/download" && cd "$DIR/download"
  # PyFlink has no wheels for later versions of Python, and only its jars and scripts are used.
  pip download -q --disable-pip-version-check --no-deps --python-version 3.11 "apache-flink==$VERSION" "apache-flink-libraries==$VERSION"
  unzip -q -o apache_flink_libraries-*.whl
  unzip -q -o "apache_flink-$VERSION"-*.whl 'pyflink/bin/*' 'pyflink/conf/*'
  for artifact in "flink-sql-gateway:$VERSION" "flink-sql-connector-kafka:$KAFKA_CONNECTOR"; do
    mvn -q -B dependency:copy -Dartifact="org.apache.flink:$artifact" -DoutputDirectory="$DIR/download/jars"
  done
  mv pyflink "$DIR/home"
  mv "$DIR/home/conf" "$DIR/home/conf.stock"
  cp "jars/flink-sql-gateway-$VERSION.jar" "$DIR/home/opt/"
  cp "jars/flink-sql-connector-kafka-$KAFKA_CONNECTOR.jar" "$DIR/home/lib/"
  chmod +x "$DIR"/home/bin/*
  cd "$DIR" && rm -rf download && touch whole
}

# Flink 2.3 is built for Java 17, and does not support Java 25.
link_jdk() {
  local home
  home=$("$HERE/../../../tools/jdk.sh" 17)
  ln -sfn "$home" "$DIR/jdk"
}

compile_sources() {
  local stamp
  stamp=$(cat "$HERE"/*/*.java | sha256sum | cut -c1-16)
  [ -e "$DIR/source-$stamp" ] && return
  local PATH="$DIR/jdk/bin:$PATH"
  local out="$DIR/classes"
  rm -rf "$out" "$DIR"/source-* && mkdir -p "$out/META-INF/services"
  javac -nowarn -d "$out" -cp "$DIR/home/lib/*" "$HERE"/*/*.java
  printf '%s\n' weir.nexmark.NexmarkTableFactory weir.rows.RowsTableFactory weir.side.SideTableFactory > "$out/META-INF/services/org.apache.flink.table.factories.Factory"
  rm -f "$DIR"/home/lib/weir-*.jar
  jar cf "$DIR/home/lib/weir-sources.jar" -C "$out" .
  jar cf "$DIR/functions.jar" -C "$out" weir/pipelines/LowerCase.class
  # A program brings its own connectors.
  cp "$DIR/home/lib/flink-sql-connector-kafka-$KAFKA_CONNECTOR.jar" "$DIR/window.jar"
  jar ufe "$DIR/window.jar" weir.pipelines.WindowProgram -C "$out" weir/pipelines/WindowProgram.class
  touch "$DIR/source-$stamp"
}

# Flink's Parquet format needs Hadoop's classes.
install_formats() {
  need mvn
  for artifact in org.apache.flink:flink-sql-{avro,parquet}:"$VERSION" org.apache.hadoop:hadoop-client-{api,runtime}:3.5.0; do
    mvn -q -B dependency:copy -Dartifact="$artifact" -DoutputDirectory="$DIR/home/lib"
  done
  touch "$DIR/formats"
}

install_iceberg() {
  need mvn
  mvn -q -B dependency:copy -Dartifact="org.apache.iceberg:$ICEBERG_CONNECTOR" -DoutputDirectory="$DIR/home/lib"
  touch "$DIR/iceberg"
}

# The JDBC connector names Flink 2.2, and works with 2.3.
install_connectors() {
  need mvn
  for artifact in org.apache.flink:flink-sql-avro-confluent-registry:"$VERSION" org.apache.flink:flink-connector-jdbc-{core,postgres}:4.1.0-2.2 org.postgresql:postgresql:42.7.15 \
    io.openlineage:openlineage-{java,sql-java}:1.32.0; do
    mvn -q -B dependency:copy -Dartifact="$artifact" -DoutputDirectory="$DIR/home/lib"
  done
  touch "$DIR/connectors"
}

# Presto's implementation is the one that Flink recommends for checkpoints.
install_s3() {
  local plugin="$DIR/s3-plugins/s3-fs-presto"
  [ -e "$plugin/whole" ] && return
  need mvn
  mvn -q -B dependency:copy -Dartifact="org.apache.flink:flink-s3-fs-presto:$VERSION" -DoutputDirectory="$plugin"
  touch "$plugin/whole"
}

[ -e "$DIR/whole" ] || install_flink >&2
[ -x "$DIR/jdk/bin/javac" ] || link_jdk >&2
[ -e "$DIR/formats" ] || install_formats >&2
[ -e "$DIR/iceberg" ] || install_iceberg >&2
[ -e "$DIR/connectors" ] || install_connectors >&2
compile_sources >&2
[ "${1:-}" != s3 ] || install_s3 >&2
echo "$DIR"
