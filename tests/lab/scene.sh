# shellcheck shell=bash
# What a scene works with. It runs in a directory of its own, which also has its journal.

# Runs a scene, and ends what that has left running. Call it in a subshell with `set -e`.
play() { # NAME DIRECTORY
  export SCENE=$1
  cd "$2" || exit
  mkdir home
  export HOME=$PWD/home WINDLASS_JOURNAL=$PWD/journal NO_COLOR=1 TZ=UTC
  unset XDG_STATE_HOME XDG_CONFIG_HOME XDG_CACHE_HOME
  set -E
  trap report_failed_line ERR
  trap 'jobs -pr | xargs -r kill -9' EXIT
  # shellcheck source=/dev/null
  . "$HERE/scenes/$1"
}

# Names the scene's own line, even if the command that failed was in a function.
report_failed_line() {
  local frame
  for frame in "${!BASH_SOURCE[@]}"; do
    [[ ${BASH_SOURCE[frame]} != */scenes/* ]] || echo "line ${BASH_LINENO[frame - 1]} of ${BASH_SOURCE[frame]} failed" >&2
  done
}

# Adds a fact to the scene's line of the summary.
note() { echo "$*" >>notes; }

# From here on, windlass has only the roles that `windlass rbac` prints for these arguments.
log_in() { login_for "$@" >login.conf; } # WORKFLOW [OPTION...]

# Runs a command with the login that windlass has.
as_runner() { LOGIN=$PWD/login.conf in_network "$@" </dev/null; }

windlass() { as_runner "$WINDLASS" "$@"; }

# Runs windlass in the background, with its output in runner.log, and sets RUNNER to its process id.
start_runner() { # ARGUMENT...
  LOGIN=$PWD/login.conf exec_in_network "$WINDLASS" "$@" </dev/null >>runner.log 2>&1 &
  RUNNER=$!
}

# Waits for a condition, and fails at once if the runner ends first. It looks often, because a
# scene disturbs the very step that it has waited for.
await_runner() { # WHAT COMMAND...
  local end=$((SECONDS + LIMIT))
  until "${@:2}" >/dev/null 2>&1; do
    kill -0 "$RUNNER" 2>/dev/null || "${@:2}" >/dev/null 2>&1 || die_with runner.log "windlass ended before $1"
    ((SECONDS < end)) || die_with runner.log "waited $LIMIT s in vain for $1"
    sleep 0.2
  done
}

await_step() { await_runner "the step '$1'" grep -qE "started: #[0-9]+ $1" runner.log; } # PATTERN

kill_and_resume() {
  kill -9 "$RUNNER"
  wait "$RUNNER" 2>/dev/null || true
  start_runner resume --yes
}

# Fails unless the run completes, with a whole journal and without a temporary pod.
await_completion() {
  local pods
  timeout $((2 * LIMIT)) tail --pid="$RUNNER" -f /dev/null || die_with runner.log "the run does not end"
  wait "$RUNNER" || die_with runner.log "windlass ended with exit code $?"
  windlass list -o json | jq -e 'map(.state) | unique == ["completed"]' || die_with runner.log "the run has not completed"
  windlass verify
  pods=$(kubectl get pods --all-namespaces -o name)
  [[ $pods != *pod/windlass-* ]] || die "a temporary pod is left: $(grep pod/windlass- <<<"$pods")"
}

# Whether `explain` has a command of `oc` with this text. It saves the first one in the file `printed`.
explain_prints() { # TEXT
  sleep 2 # await_runner would ask five times a second
  windlass explain >explained 2>&1
  grep -oP '\x60\Koc [^\x60]*' explained | grep -F -- "$1" | sed -n 1p >printed
}

boot_of() { kubectl get node "$1" -o jsonpath='{.status.nodeInfo.bootID}'; }
has_left_boot() { [[ $(boot_of "$1") =~ ^[0-9a-f-]{36}$ && ${BASH_REMATCH[0]} != "$2" ]]; } # NODE BOOT-ID

# The two assertions ignore where windlass has broken its lines.
says() { tr -s '\n ' ' ' <"$1" | grep -E -- "$2" >/dev/null; } # FILE PATTERN
assert_says() { says "$@" || die_with "$1" "$1 does not say '$2'"; }
assert_never_says() { ! says "$@" || die_with "$1" "$1 says '$2'"; }

# Fails unless each name in the first column of a client's log is a line of the other file.
assert_all_kept() { # ACKNOWLEDGED FOUND
  local lost
  [[ -s $1 ]] || die "$1 is empty"
  lost=$(comm -23 <(cut -d' ' -f1 "$1" | sort) <(sort "$2"))
  [[ -z $lost ]] || die "$2 lacks acknowledged writes: ${lost//$'\n'/ }"
}

# Each line of a client's log has a name and a time in seconds.
note_writes() { # ACKNOWLEDGED
  note "$(awk 'NR > 1 && $2 - last > pause { pause = $2 - last } { last = $2 }
    END { printf "%d writes kept, longest pause %d s", NR, pause }' "$1")"
}
