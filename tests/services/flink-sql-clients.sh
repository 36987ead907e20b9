#!/usr/bin/env bash
# Runs Flink's SQL client or JDBC driver against a SQL Gateway endpoint, and installs them if they are missing.
# Usage: flink-sql-clients.sh install | client HOST:PORT ARGUMENTS... | jdbc HOST:PORT STATEMENTS...
# The client writes its history and logs to the current directory. Env: WEIR_CACHE.
# shellcheck disable=SC2034 # NAME is for the messages of common.sh
NAME=flink-sql-clients; . "$(dirname "$0")/common.sh"
TESTS="$(cd "$(dirname "$0")/.." && pwd)"
JVM=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.timezone=UTC)
fetch_driver() {
  need mvn
  local artifact
  for artifact in "org.apache.flink:flink-sql-jdbc-driver-bundle:$VERSION" org.slf4j:slf4j-api:1.7.36; do
    (cd "$1" && mvn -q -B dependency:copy -Dartifact="$artifact" -DoutputDirectory=. >&2) || return
  done
}
mkdir -p "$WEIR_CACHE"
exec 9>"$WEIR_CACHE/.$NAME.install.lock"; flock 9
FLINK=$("$TESTS/bench/flink/setup.sh"); VERSION=${FLINK##*-}
DRIVER="$WEIR_CACHE/flink-jdbc-driver-$VERSION"
once "$DRIVER" fetch_driver || die "cannot install Flink's JDBC driver"
exec 9>&-

case "${1:-}" in
  install) say "installed" ;;
  client)
    JAVA_HOME="$FLINK/jdk" FLINK_HOME="$FLINK/home" FLINK_CONF_DIR="$FLINK/home/conf.stock" FLINK_LOG_DIR=$PWD JVM_ARGS="${JVM[*]}" \
      exec "$FLINK/home/bin/sql-client.sh" gateway --endpoint "$2" --history "$PWD/history" "${@:3}" ;;
  jdbc)
    exec java "${JVM[@]}" -cp "$DRIVER/*" "$TESTS/programs/jdbc-client/JdbcClient.java" "jdbc:flink://$2" "${@:3}" ;;
  *) die "usage: $0 install | client HOST:PORT ARGUMENTS... | jdbc HOST:PORT STATEMENTS..." ;;
esac
