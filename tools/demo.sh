#!/usr/bin/env bash
# Starts the service in a temporary directory, deploys the example application and prints its output.
# At a terminal it runs until Ctrl-C; otherwise it ends after the first rows. Usage, in a directory with examples/: tools/demo.sh BINARY
set -euo pipefail
weir=$(realpath "$1")
FIRST_ROWS=6 WAIT_SECONDS=120
directory=$(mktemp -d -t weir-demo.XXXXXX)
children=()

clean_up() {
  trap '' INT TERM HUP
  # The log's reader first, which would otherwise report the end of the service.
  for ((i = ${#children[@]} - 1; i >= 0; i--)); do
    kill "${children[i]}" 2>/dev/null || true
    wait "${children[i]}" 2>/dev/null || true
  done
  rm -rf "$directory"
}
trap clean_up EXIT
trap 'exit 0' INT TERM HUP

fail() {
  echo "$1. The service's log ends with:" >&2
  tail -n 20 "$directory/service.log" >&2
  exit 1
}
wait_for() { # wait_for WHAT COMMAND...
  local end=$((SECONDS + WAIT_SECONDS))
  until "${@:2}"; do
    kill -0 "${children[0]}" 2>/dev/null || fail "The service has stopped"
    [ $SECONDS -lt $end ] || fail "Timed out after $WAIT_SECONDS s waiting for $1"
    sleep 0.2
  done
}
# The usual port, or any other if that is in use.
address() { if (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; then echo 127.0.0.1:0; else echo "127.0.0.1:$1"; fi; }

# In a session of its own, so that Ctrl-C reaches only this script, which stops the processes in order.
setsid "$weir" serve --data-dir "$directory/data" --http "$(address 8081)" --grpc "$(address 6123)" \
  </dev/null >"$directory/banner" 2>"$directory/service.log" &
children+=($!)
wait_for "the service" grep -qs 'HTTP:' "$directory/banner"
grpc=$(awk '$1 == "gRPC:" {print $2}' "$directory/banner")
url=$(awk '$1 == "HTTP:" {print $2}' "$directory/banner")

echo "\$ weir app deploy examples/orders.yaml"
"$weir" app deploy examples/orders.yaml --jobmanager "$grpc"
printf '\nDashboard: %s\n' "$url"
[ ! -t 1 ] || printf 'Try in another terminal: %q app status orders --jobmanager %s\nCtrl-C stops the service and deletes its data.\n' "$weir" "$grpc"
printf '\nOrders per shop, every five seconds:\n'

mkfifo "$directory/output"
setsid "$weir" app logs orders --follow --jobmanager "$grpc" </dev/null >"$directory/output" &
children+=($!)
rows=0
while IFS= read -r -t $WAIT_SECONDS line; do
  [[ $line == *'+I['* ]] || continue
  echo "$line"
  rows=$((rows + 1))
  [ -t 1 ] || [ $rows -lt $FIRST_ROWS ] || exit 0
done <"$directory/output"
fail "The application printed no more rows"
