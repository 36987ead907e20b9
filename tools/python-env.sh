#!/usr/bin/env bash
# Creates or updates a virtual environment with pinned packages, and prints its path.
# Usage: tools/python-env.sh [dev|build|pyflink]
# dev: $WEIR_CACHE/python, for the linters and tests. build: only what builds the wheel.
# pyflink: what the package needs, on the older Python of PyFlink programs.
set -euo pipefail
kind=${1:-dev}
pins=$(realpath "$(dirname "$0")/../languages/python/requirements")
environment=${WEIR_CACHE:-$HOME/.cache/weir}/python
[ "$kind" = dev ] || environment+=-$kind
python=$("$(dirname "$0")/python-find.sh" "$([ "$kind" = pyflink ] && echo pyflink || echo latest)")
wanted=$(cat "$pins"/*.txt - <<<"$python" | sha256sum)
mkdir -p "$(dirname "$environment")"
exec 9>"$environment.lock"
flock 9
if [ "$(cat "$environment/installed" 2>/dev/null)" != "$wanted" ]; then
  echo "installing: Python packages into $environment" >&2
  "$python" -m venv --clear "$environment" >&2
  "$environment/bin/pip" install -q --disable-pip-version-check --no-compile -r "$pins/$kind.txt" -c "$pins/constraints.txt" >&2
  if [ "$kind" = dev ]; then
    # The package's own dependencies, so that the test of the wheel needs no index.
    "$environment/bin/pip" download -q --disable-pip-version-check -d "$environment/wheels" -r "$pins/runtime.txt" -c "$pins/constraints.txt" >&2
  fi
  echo "$wanted" >"$environment/installed"
fi
echo "$environment"
