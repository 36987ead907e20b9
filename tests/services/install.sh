#!/usr/bin/env bash
# Installs the servers and clients of the end-to-end tests into $WEIR_CACHE. Usage: install.sh short|full WEIR-BINARY
set -euo pipefail
cd "$(dirname "$0")"
for service in kafka s3 kinesis dynamodb glue ministack postgres kerberos kube flink-sql-clients; do "./$service.sh" install; done
for tool in helm promtool powertools aws-clients kubernetes-validate; do "./$tool.sh"; done
"$2" flink install
"$2" flink install 2.3 --python
[ "$1" = short ] || ./opentofu.sh
