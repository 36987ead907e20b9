#!/usr/bin/env bash
# A job manager and a task manager for the SQL cases.
# Env: CLUSTER_PORT (6123), CLUSTER_BINARY (required), CLUSTER_MEMORY_BYTES (40 MiB for each slot).
NAME=cluster; . "$(dirname "$0")/common.sh"
PORT="${CLUSTER_PORT:-6123}"
# Enough for all runs of four cases at once.
SLOTS=64
svc_install() { :; }
role() {
  # Weir would read the variables of the tests as configuration.
  unset "${!WEIR_@}" "${!AWS_@}"
  export AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
  export AWS_ENDPOINT_URL=http://127.0.0.1:1 AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:1
  export https_proxy=http://127.0.0.1:1 HTTPS_PROXY=http://127.0.0.1:1 no_proxy=localhost,127.0.0.1 NO_PROXY=localhost,127.0.0.1
  exec "$CLUSTER_BINARY" cluster "$1" --log warn --conf "$1.data_dir=$DATA/$1" "${@:2}"
}
svc_run() {
  trap 'kill -9 $(jobs -p) 2>/dev/null' EXIT
  # The cases learn from heartbeats how many rows have been read.
  role jobmanager --conf "jobmanager.bind=\"127.0.0.1:$PORT\"" --conf jobmanager.heartbeat_interval_ms=100 &
  role taskmanager --conf "taskmanager.jobmanagers=[\"127.0.0.1:$PORT\"]" --conf taskmanager.slots=$SLOTS \
    --conf "taskmanager.memory_bytes=${CLUSTER_MEMORY_BYTES:-$((SLOTS * 40 << 20))}" &
  wait -n
}
# Clients wait for the leader, and jobs for slots.
svc_ready() { port_open "$PORT"; }
weir_main "$@"
