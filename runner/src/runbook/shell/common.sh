stop() { echo "STOP: $*" >&2; exit 1; }
trap 'stop "a command has failed. Remove the cause, then run again with FIRST_STEP=${STEP:-1}"' ERR
hash oc jq || stop "this runbook needs oc and jq"
[[ ${FIRST_STEP:=1} =~ ^[1-9][0-9]{0,5}$ ]] && ((FIRST_STEP <= STEPS)) ||
  stop "FIRST_STEP must be a number from 1 to $STEPS"

step() { STEP=$1; ((STEP >= FIRST_STEP)) && echo "== Step $1: $2"; }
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
  read -r answer && [ "$answer" = yes ] ||
    stop "gate $1 was not approved. To be asked again, run with FIRST_STEP=$STEP"
}

# A check prints what is missing. It is met if it succeeds and prints nothing.
holds() {
  local try
  for try in {1..30}; do
    if MISSING=$("$@"); then [ -z "$MISSING" ]; return; fi
    pause
  done
  stop "$1 can't be checked. Remove the cause, then run again with FIRST_STEP=$STEP"
}
require() { holds "$@" || stop "step $STEP must not go on:"$'\n'"$(show <<<"$MISSING")"; }

# within SECONDS CHECK...: waits, also while the API is away. 0 means no limit.
within() {
  local end=$((SECONDS + $1)) missing shown=
  until missing=$("${@:2}") && [ -z "$missing" ]; do
    [ "$missing" = "$shown" ] || show <<<"$missing"
    shown=$missing
    (($1 == 0 || SECONDS < end)) || return 1
    pause
  done
}
await() { within 0 "$@"; }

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
