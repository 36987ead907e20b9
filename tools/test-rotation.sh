# shellcheck shell=bash
# Chooses the long tests of `make test-full`. Sourced by test.sh, never run.

# One long test of each guarantee in CONTRIBUTING.md. They run every time.
GUARANTEES='test(/^sql::nexmark_cluster::/)
  | test(=hosted::cluster::exactly_once::output_is_exact_through_kills_rescales_and_an_upgrade)
  | test(=service::failover::every_operation_survives_the_death_of_the_leader)
  | test(=sql::evicting::joins)
  | test(=memory::nexmark::several_jobs_share_a_small_budget)
  | test(=compatibility::application_kinds::a_jar_changes_versions)'
ROTATIONS=5

# The rotation after the previous one on this machine. A new machine starts at one that the seed chooses.
next_rotation() {
  local file=$WEIR_CACHE/rotation previous
  previous=$(cat "$file" 2>/dev/null) || previous=${WEIR_SEEDS%%[, ]*}
  echo $((previous % ROTATIONS + 1)) | tee "$file"
}

long_tests() { # long_tests ARGUMENT...: the names of the long tests that these nextest arguments select
  nextest list --run-ignored only --message-format oneline --cargo-quiet "$@" | awk '{print $2}'
}

# After a rename, a guarantee's test would silently rotate with the others.
check_guarantees() {
  local filter
  while read -r filter; do
    [ -n "$(long_tests -E "${filter#| }")" ] || refuse "tools/test-rotation.sh: no long test matches ${filter#| }"
  done <<<"$GUARANTEES"
}

# A nextest filter for all short tests, the guarantees' long tests and those of one rotation.
rotation_filter() { # rotation_filter N
  local others
  # Neighbors in the list are similar, so each rotation gets a part of every subject.
  others=$(long_tests -E "not ($GUARANTEES)" |
    awk -v own="$1" -v count=$ROTATIONS 'NR % count + 1 != own {printf "test(=%s) | ", $1}') || return
  echo "not (${others}none())"
}
