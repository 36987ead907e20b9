#!/usr/bin/env bash
# Checks the Java code: javac with all warnings as errors for each Flink version, then google-java-format.
# Usage: tools/java-lint.sh | tools/java-lint.sh format [FILE...]
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")
cache=${WEIR_CACHE:-$HOME/.cache/weir}/java-lint
formatter=com.google.googlejavaformat:google-java-format:2.0.0:all-deps
# These JVMs live for seconds.
jvm=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)

# Prints the class path of the given GROUP:ARTIFACT:VERSION[:CLASSIFIER], and downloads what is missing.
class_path() {
  local project jar group artifact version classifier
  project=$cache/$(echo "$@" | sha256sum | cut -c1-16)
  # Maven's local repository may have been cleared since the last run.
  if ! { tr : '\n' <"$project/class-path" | xargs -d '\n' ls; } >/dev/null 2>&1; then
    mkdir -p "$project"
    {
      echo '<project><modelVersion>4.0.0</modelVersion><groupId>weir</groupId><artifactId>lint</artifactId>'
      echo '<version>1</version><dependencies>'
      for jar in "$@"; do
        IFS=: read -r group artifact version classifier <<<"$jar"
        echo "<dependency><groupId>$group</groupId><artifactId>$artifact</artifactId><version>$version</version>"
        echo "<classifier>$classifier</classifier>"
        echo '<exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions></dependency>'
      done
      echo '</dependencies></project>'
    } >"$project/pom.xml"
    MAVEN_OPTS="${jvm[*]} ${MAVEN_OPTS:-}" mvn -q -B -f "$project/pom.xml" dependency:build-classpath \
      -Dmdep.outputFile=class-path >&2 || return
  fi
  cat "$project/class-path"
}

format() {
  local jar
  jar=$(class_path "$formatter")
  java "${jvm[@]}" -jar "$jar" "$@"
}

shopt -s nullglob
# Each of these is compiled separately, because class names may repeat.
programs=("$root"/tests/programs/*/ "$root"/examples/*/ "$root"/tests/bench/hosted*/)
mapfile -t sources < <(find "$root/languages/java" "$root/tools" "${programs[@]}" -name target -prune -o -name '*.java' -print)

if [ "${1:-}" = format ]; then
  shift
  [ $# -gt 0 ] || set -- "${sources[@]}"
  format --replace "$@"
  exit
fi

# Messages.java comes from the last development build. javac finds it on the class path.
generated=
for file in "${CARGO_TARGET_DIR:-${WEIR_CACHE:-$HOME/.cache/weir}/target}"/debug/build/weir-flink/*/out/weir/host/bridge/Messages.java; do
  [ "$generated" -nt "$file" ] || generated=$file
done
: "${generated:?is missing: Messages.java. Run tools/cargo.sh build --workspace}"

arguments=()
for lock in "$root"/languages/flink/locks/flink-*.lock; do
  line=$(basename "$lock" .lock)
  line=${line#flink-}
  mapfile -t jars < <(
    awk '$1 == "lib" || $1 == "opt" {print $2}' "$lock"
    awk -v line="$line" '$1 == "*" || $1 == line "" {print $2}' "$root/languages/java/lint-dependencies.txt"
  )
  path=$(class_path "${jars[@]}")
  arguments+=("$line=${generated%/weir/host/*}:$path")
done
output=$(mktemp -d)
trap 'rm -rf "$output"' EXIT
status=0
java "${jvm[@]}" "$root/tools/JavaLint.java" "$output" "${arguments[@]}" -- "$root/languages/java/host" "${programs[@]}" || status=1
if ! format --dry-run --set-exit-if-changed "${sources[@]}"; then
  echo "The files above are not formatted. Run: tools/java-lint.sh format" >&2
  status=1
fi
exit $status
