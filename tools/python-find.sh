#!/usr/bin/env bash
# Prints the path of a Python interpreter. Installs a missing one into $WEIR_CACHE if micromamba is on the PATH.
# Usage: tools/python-find.sh tools|latest|pyflink
set -euo pipefail
cd "$(dirname "$0")/.."
case $1 in
  # For third-party tools. PyIceberg and orjson have no wheels for 3.15.
  tools) version=$(cat .python-version) ;;
  latest) version=3.15 ;;
  # The newest that PyFlink 1.20 supports.
  pyflink) version=3.11 ;;
  *) echo "usage: $0 tools|latest|pyflink" >&2; exit 2 ;;
esac
own=${WEIR_CACHE:-$HOME/.cache/weir}/cpython-$version
probe='import ensurepip, os, sys; print(os.path.realpath(sys.executable))'
# pyenv hides the versions that are not selected.
PYENV_VERSION=$version "python$version" -c "$probe" 2>/dev/null && exit
"python$version" -c "$probe" 2>/dev/null && exit
if [ ! -e "$own/installed" ]; then
  if ! command -v micromamba >/dev/null; then
    echo "python$version with its venv module is missing. Install it, or put micromamba on the PATH, and run this again." >&2
    exit 1
  fi
  mkdir -p "$(dirname "$own")"
  exec 9>"$own.lock"
  flock 9
  if [ ! -e "$own/installed" ]; then
    echo "installing: Python $version" >&2
    rm -rf "$own"
    micromamba create -qy -p "$own" -c conda-forge "python=$version" >&2
    touch "$own/installed"
  fi
fi
"$own/bin/python$version" -c "$probe"
