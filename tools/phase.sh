#!/usr/bin/env bash
# Runs a command, and records its duration in $WEIR_TIMINGS/phases.tsv. Usage: tools/phase.sh NAME COMMAND...
"${@:2}"
status=$?
[ -z "${WEIR_TIMINGS:-}" ] || printf '%s\t%s\t%s\n' "$1" $SECONDS $status >>"$WEIR_TIMINGS/phases.tsv"
exit $status
