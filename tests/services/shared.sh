#!/usr/bin/env bash
# Servers that the tests of one run share. Each starts when a test first asks for it.
# Usage: shared.sh run COMMAND...   runs the command, and then removes the servers that it has started; a failure keeps their logs
#        shared.sh port SERVICE     inside such a command: prints the server's port
set -euo pipefail
here=$(realpath "$(dirname "$0")")
is_used() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
server() { WEIR_RUN=$WEIR_SHARED_SERVICES WEIR_INSTANCE='' "$here/$1.sh" "$2"; } # server SERVICE VERB

remove_all() {
  local status=$? file
  for file in "$WEIR_SHARED_SERVICES"/*.pid; do
    [ ! -e "$file" ] || server "$(basename "$file" .pid)" stop >/dev/null
  done
  if [ $status != 0 ] && compgen -G "$WEIR_SHARED_SERVICES/*.log" >/dev/null; then
    find "$WEIR_SHARED_SERVICES" -mindepth 1 -maxdepth 1 ! -name '*.log' -exec rm -rf {} +
    echo "the logs of the shared servers are in $WEIR_SHARED_SERVICES" >&2
  else
    rm -rf "$WEIR_SHARED_SERVICES"
  fi
}

case "${1:-}" in
  run)
    WEIR_SHARED_SERVICES=$(mktemp -d -t weir-shared.XXXXXX)
    export WEIR_SHARED_SERVICES
    trap remove_all EXIT
    "${@:2}"
    ;;
  port)
    file=${WEIR_SHARED_SERVICES:?is not set: run the tests through make}/$2.port
    exec 7>"$file.lock"
    flock 7
    # A server that has died is replaced, so that it fails only the tests that were using it.
    if [ ! -s "$file" ] || ! is_used "$(<"$file")"; then
      server "$2" stop >/dev/null
      log=$WEIR_SHARED_SERVICES/$2
      [ ! -e "$log.log" ] || mv "$log.log" "$log.until-$(date +%s).log"
      # Above the ports that tests choose, and below the kernel's ephemeral ports. Some servers use two.
      for port in $(shuf -i 15000-16350 -n 20); do
        port=$((port * 2))
        is_used "$port" || is_used $((port + 1)) || break
      done
      # In a session of its own, because a test that times out is killed with its process group.
      env "${2^^}_PORT=$port" WEIR_RUN="$WEIR_SHARED_SERVICES" WEIR_INSTANCE= WEIR_FRESH=1 KAFKA_HEAP=1g KAFKA_TIER=1 \
        setsid --wait "$here/$2.sh" start >&2
      echo "$port" >"$file"
    fi
    cat "$file"
    ;;
  *)
    sed -n 's/^# Usage: /usage: /p' "$0" >&2
    exit 2
    ;;
esac
