#!/usr/bin/env bash
# Builds the binary and runs the tests with one Kafka broker that they share.
# Run it through `make test` or `make test-full`. Arguments go to `cargo nextest run`.
set -euo pipefail
cd "$(dirname "$0")/.."
tools/setup.sh test
cargo build --locked --workspace --bin weir
nextest=(cargo nextest run --locked --workspace --exclude weir-fuzz --lib --bins --tests)
"${nextest[@]}" --no-run

# Installed here so that a first run does not spend a test's time limit on downloads.
for service in kafka s3 kinesis dynamodb glue ministack kube; do
  "tests/services/$service.sh" install >/dev/null
done
"${CARGO_TARGET_DIR:-target}/debug/weir" flink install >/dev/null
"${CARGO_TARGET_DIR:-target}/debug/weir" flink install 2.3 --python >/dev/null
tests/services/helm.sh >/dev/null
tests/services/powertools.sh >/dev/null
tests/services/flink-sql-clients.sh install >/dev/null
tests/services/aws-clients.sh >/dev/null
[[ " $* " != *" --run-ignored "* ]] || tests/services/opentofu.sh >/dev/null
tests/services/kubernetes-validate.sh >/dev/null

# Otherwise the fsync calls of the first tests wait for gigabytes of build output.
sync
tools/with-kafka.sh "${nextest[@]}" "$@"
