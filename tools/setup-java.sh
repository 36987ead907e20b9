#!/usr/bin/env bash
# Links a JDK and Maven into $WEIR_CACHE/tools/bin if the installed ones are missing or too old.
set -euo pipefail
java=25
maven=3.10.3
tools=${WEIR_CACHE:-$HOME/.cache/weir}/tools
PATH=$tools/bin:$PATH

is_suitable() { # is_suitable JAVAC
  [[ $("$1" -J-XX:TieredStopAtLevel=1 -version 2>/dev/null) =~ javac\ ([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -ge $java ]
}
# Maven and Weir prefer JAVA_HOME to the PATH.
if [ -n "${JAVA_HOME:-}" ] && ! is_suitable "$JAVA_HOME/bin/javac"; then
  echo "JAVA_HOME is $JAVA_HOME, which is not a JDK $java or later: unset or change it, then run this again" >&2
  exit 1
fi
mkdir -p "$tools/bin"
if ! is_suitable javac; then
  home=$("$(dirname "$0")/jdk.sh" $java)
  ln -sf "$home"/bin/* "$tools/bin/"
fi

installed=$(mvn --batch-mode --version 2>/dev/null | sed -n 's/^Apache Maven \([0-9.]*\).*/\1/p') || true
printf '%s\n' "${maven%.*}" "$installed" | sort --check=quiet --version-sort && exit
root=$tools/apache-maven-$maven
if [ ! -x "$root/bin/mvn" ]; then
  echo "installing: Maven $maven"
  stage=$(mktemp -d "$tools/maven.XXXXXX")
  trap 'rm -rf "$stage"' EXIT
  url=https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$maven/apache-maven-$maven-bin.tar.gz
  curl -fsSL --retry 3 -o "$stage/maven.tar.gz" "$url"
  sha512sum --check --quiet <<<"$(curl -fsSL --retry 3 "$url.sha512")  $stage/maven.tar.gz"
  tar -xzf "$stage/maven.tar.gz" -C "$stage"
  mv "$stage/apache-maven-$maven" "$root"
fi
ln -sf "$root/bin/mvn" "$tools/bin/"
