#!/usr/bin/env bash
# Installs Helm if it is missing, and prints the binary's path. It comes from conda-forge if
# micromamba is available, and is compiled otherwise (about 2.5 minutes on 2 cores).
# Env: WEIR_CACHE, HELM_VERSION (v4.2.0; a release without a conda package would always be compiled).
# shellcheck disable=SC2034 # NAME is for the messages of common.sh
NAME=helm; . "$(dirname "$0")/common.sh"
VERSION="${HELM_VERSION:-v4.2.0}"; DIR="$WEIR_CACHE/helm-$VERSION"
mkdir -p "$WEIR_CACHE"
# Two test runs may install at once: one does it, the other waits.
exec 9>"$WEIR_CACHE/.$NAME.install.lock"; flock 9
install_helm() { # install_helm TMPDIR
  if command -v micromamba >/dev/null && micromamba create -qy -p "$1/env" -c conda-forge "kubernetes-helm=${VERSION#v}" >&2; then
    mv "$1/env/bin/helm" "$1/helm" && rm -rf "$1/env"
  else
    go_bin "helm.sh/helm/v4/cmd/helm@$VERSION" "$1"
  fi
}
once "$DIR" install_helm || die "cannot install Helm $VERSION"
echo "$DIR/helm"
