#!/usr/bin/env bash
# An Apache Kafka 2.x broker and its ZooKeeper from Maven Central, in one JVM.
# Env: KAFKA_PORT (9092), ZOOKEEPER_PORT (KAFKA_PORT+1), KAFKA_VERSION (2.8.2), KAFKA_CONF: more lines of server.properties.
NAME=kafka-zookeeper; . "$(dirname "$0")/common.sh"
PORT="${KAFKA_PORT:-9092}"; ZPORT="${ZOOKEEPER_PORT:-$((PORT + 1))}"
VERSION="${KAFKA_VERSION:-2.8.2}"; DIR="$WEIR_CACHE/kafka-$VERSION"
# The ZooKeeper client that Kafka 2.3 and older depend on cannot connect on Java 14 and later.
svc_install() { need javac "a JDK"
  once "$DIR" maven_jars "org.apache.kafka:kafka_2.12:$VERSION org.apache.zookeeper:zookeeper:3.5.9"; }
svc_run() {
  cat > "$DATA/server.properties" <<P
broker.id=1
zookeeper.connect=127.0.0.1:$ZPORT
zookeeper.connection.timeout.ms=60000
zookeeper.session.timeout.ms=30000
listeners=PLAINTEXT://127.0.0.1:$PORT
log.dirs=$DATA/logs
offsets.topic.replication.factor=1
offsets.topic.num.partitions=4
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=4
controlled.shutdown.enable=false
auto.create.topics.enable=false
${KAFKA_CONF:-}
P
  printf 'log4j.rootLogger=WARN, C\nlog4j.appender.C=org.apache.log4j.ConsoleAppender\nlog4j.appender.C.layout=org.apache.log4j.SimpleLayout\n' > "$DATA/log4j.properties"
  cat > "$DATA/Main.java" <<P
import java.io.File;
import java.net.InetSocketAddress;
import org.apache.zookeeper.server.ServerCnxnFactory;
import org.apache.zookeeper.server.ZooKeeperServer;

public class Main {
    public static void main(String[] args) throws Exception {
        File data = new File("$DATA/zookeeper");
        ServerCnxnFactory.createFactory(new InetSocketAddress("127.0.0.1", $ZPORT), 10).startup(new ZooKeeperServer(data, data, 2000));
        kafka.Kafka.main(args);
    }
}
P
  exec java -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$DIR/lib/*" -Dlog4j.configuration="file:$DATA/log4j.properties" \
    "$DATA/Main.java" "$DATA/server.properties"
}
# The broker accepts connections before it serves requests, and clients retry.
svc_ready() { port_open "$PORT"; }
weir_main "$@"
