# stop WHY [STEP-TO-CONTINUE-FROM]
stop() {
  echo "STOP: $1" >&2
  [ -z "${STEP:-}" ] || echo "To continue, run again with FIRST_STEP=${2:-$STEP}" >&2
  exit 1
}
trap 'stop "a command has failed; remove the cause that it names above"' ERR
hash oc jq || stop "this runbook needs oc and jq"
[[ ${FIRST_STEP:=1} =~ ^[1-9][0-9]{0,5}$ ]] && ((FIRST_STEP <= STEPS)) ||
  stop "FIRST_STEP must be a number from 1 to $STEPS"
[[ ${WAIT_MINUTES:=240} =~ ^[1-9][0-9]{0,5}$ ]] || stop "WAIT_MINUTES must be a number from 1 to 999999"

TITLES=()
step() { STEP=$1; TITLES[STEP]=$2; ((STEP >= FIRST_STEP)) && echo "== Step $1: $2"; }
pause() { sleep "${POLL_SECONDS:-10}"; }
get() { oc get --request-timeout=2m -o json "$@"; }

# query FILTER [--arg NAME VALUE]...
DEFINITIONS='
  def kind($kind): .items[] | select(.kind == $kind);
  def is($type): any(.status.conditions[]?; .type == $type and .status == "True");
  def observed: (.status.observedGeneration // 0) >= .metadata.generation;
  def need(test; $missing): if test then empty else $missing end;'
query() { jq -r "${@:2}" "$DEFINITIONS $1"; }
show() { tr -d '\000-\010\013-\037' | sed -n '1,20s/^/   /p'; }

# gate NAME LINE...
gate() {
  local answer
  printf '   %s\n' "${@:2}"
  # What was typed before the question does not answer it.
  while [ -t 0 ] && read -r -t 1 answer; do :; done
  echo "Gate $1: type yes to go on"
  read -r answer && [ "$answer" = yes ] || stop "gate $1 was not approved"
}

# A check prints what is missing. It is met if it succeeds and prints nothing.
holds() {
  local try
  for try in {1..30}; do
    if MISSING=$("$@"); then [ -z "$MISSING" ]; return; fi
    pause
  done
  stop "$* can't be checked; remove the cause that is named above"
}
require() { holds "$@" || stop "step $STEP must not go on ($*):"$'\n'"$(show <<<"$MISSING")"; }

# within SECONDS CHECK...: waits, also while the API is away. The time counts again whenever fewer
# things are missing than ever before.
within() {
  local end=$((SECONDS + $1)) shown= count fewest=
  until MISSING=$("${@:2}") && [ -z "$MISSING" ]; do
    if [ -n "$MISSING" ] && [ "$MISSING" != "$shown" ]; then
      show <<<"$MISSING"
      shown=$MISSING
      count=$(wc -l <<<"$MISSING")
      ((count >= ${fewest:=$count})) || { fewest=$count; end=$((SECONDS + $1)); }
    fi
    ((SECONDS < end)) || return 1
    pause
  done
}
give_up() {
  stop "no progress in $WAIT_MINUTES minutes ($*):"$'\n'"$(show <<<"${MISSING:-the check fails, as shown above}")"
}
await() { within $((WAIT_MINUTES * 60)) "$@" || give_up "$@"; }

# keep FILE COMMAND...: saves its output. A file from an earlier try stays.
keep() {
  [ ! -e "$FILES/$1" ] || return 0
  mkdir -p "$FILES"
  "${@:2}" >"$FILES/$1.part"
  [ -s "$FILES/$1.part" ] || stop "$2 has printed nothing for $FILES/$1"
  mv "$FILES/$1.part" "$FILES/$1"
}

# window NIGHT SECONDS: that night or a later one is open, and has this much time left.
window() {
  local night opens closes now
  ((${#NIGHTS[@]} > 0)) || return 0
  now=$(date +%s)
  for ((night = $1; night <= ${#NIGHTS[@]}; night++)); do
    read -r opens closes <<<"${NIGHTS[night - 1]}"
    if ((now + $2 <= closes && opens + $2 <= closes)); then
      ((now >= opens)) || echo "night $night has not begun"
      return 0
    fi
  done
  return 1
}

no_runner() {
  get leases/windlass -n windlass --ignore-not-found |
    query 'need((.spec.holderIdentity // "") == ""; "windlass holds the lease of this cluster")'
}

# on_cluster OBJECT FIELD ID. A later login in another terminal does not redirect the script.
on_cluster() {
  local found
  CONTEXT=$(command oc config current-context) || stop "log in to cluster $3"
  found=$(get "$1" | query "$2") && [ "$found" = "$3" ] ||
    stop "this runbook is for cluster $3, and oc does not lead there"
}
oc() { command oc --context="$CONTEXT" "$@"; }
