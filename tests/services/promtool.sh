#!/usr/bin/env bash
# Puts Prometheus's promtool on the PATH of the make targets if it is missing.
# shellcheck disable=SC2034 # NAME is for the messages of common.sh
NAME=promtool; . "$(dirname "$0")/common.sh"
DIR="$WEIR_CACHE/debian-prometheus"
command -v promtool >/dev/null && exit
once "$DIR" debian_packages prometheus || die "cannot unpack Debian's package"
link_programs "$DIR" "$DIR/usr/bin/promtool"
