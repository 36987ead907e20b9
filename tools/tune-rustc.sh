#!/usr/bin/env bash
# Compiles Weir's crates for `make tune`. As in a release build, functions are inlined across the code
# generation units of a crate. Turning that on in the profile would recompile every dependency.
arguments=()
for argument; do
  if [ "$argument" = lto=off ]; then unset 'arguments[-1]'; else arguments+=("$argument"); fi
done
exec "${arguments[@]}"
