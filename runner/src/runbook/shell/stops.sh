# The API server's time. Only the log of oc shows the Date header.
cluster_time() {
  oc get --request-timeout=2m --raw /version -v=8 2>&1 | TZ=UTC query '
    [inputs | capture("Date: [A-Za-z]+, (?<day>[0-9]+) (?<month>[A-Za-z]+) (?<year>[0-9]+) (?<time>[0-9:]+) GMT")]
    | (last // error("oc shows no Date header")) as $date
    | (("JanFebMarAprMayJunJulAugSepOctNovDec" | index($date.month)) / 3 + 1) as $month
    | "\($date.year)-\($month)-\($date.day)T\($date.time)Z" | fromdate' --raw-input --null-input
}
clocks_agree() {
  local before theirs
  before=$(date +%s)
  theirs=$(cluster_time) || return
  ((before - 120 <= theirs && theirs <= $(date +%s) + 120)) ||
    echo "this machine's clock and the cluster's differ by more than two minutes; set the one that is wrong"
}

# An entry that can't be read is a freeze without an end.
DEFINITIONS+='
  def seconds: (capture("^(?<at>[0-9-]{10}T[0-9:]{8})([.][0-9]+)?(Z|(?<sign>[+-])(?<h>[0-9]{2}):(?<m>[0-9]{2}))$")
      // error("no date")) | (.at + "Z") as $at
    | ($at | fromdate | if todate == $at then . else error("no date") end)
      - if .sign then (.sign + "1" | tonumber) * ((.h | tonumber) * 3600 + (.m | tonumber) * 60) else 0 end;
  def sound: (.kind | IN("freeze", "pause", "cancel", "reject", "rollback"))
    and ([.by, .reason, .goal // "", .overruled | type] == ["string", "string", "string", "boolean"])
    and (if .run == null then .kind == "freeze" else .run | test("^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$") end)
    and (.since == null or .until == null or .since < .until);
  def entry: {kind: "freeze", by: "someone", reason: "no reason given", overruled: false} as $plain
    | [try (fromjson | objects | $plain + . | (.since, .until) |= (if . == null then null else seconds end)
      | select(sound))][0] // $plain + {reason: .};'

# Keeps the stops in a file for each lease: one that has vanished with its lease was not lifted.
save_stops() {
  local lease
  lease=$(get leases/windlass -n windlass --ignore-not-found) || return
  LEASE=$(query '.metadata.uid' <<<"$lease") && mkdir -p "$FILES" || return
  [ -n "$lease" ] || return 0
  query '.metadata | .uid as $lease | .annotations // {} | to_entries[]
    | select(.key | startswith("windlass.dev/stop-")) | . + {$lease}' <<<"$lease" >"$FILES/stops.part" &&
    mv "$FILES/stops.part" "$FILES/stops-$LEASE.json"
}

# stops SECONDS: those that hold a step of this length. One that ends the script comes first.
stops() {
  local file entries= now
  save_stops || return
  for file in "$FILES"/stops-*.json; do
    [ ! -e "$file" ] || entries+=$(cat "$file") || return
  done
  [ -n "$entries" ] || return 0
  now=$(cluster_time) || return
  TZ=UTC query 'map((.value | entry) + {key, lease} | select(.until == null or .until > $now)
      | (.key | ltrimstr("windlass.dev/stop-")) as $id
      | "\(.kind) \($id) by \(.by[:200]): \(.reason[:500])" as $text
      | (if .lease == $lease then "to lift it: oc annotate leases/windlass -n windlass \(.key)-"
         else "its lease was deleted; to lift all stops of that lease: rm \($files)/stops-\(.lease).json" end) as $lift
      | if .kind == "freeze" then select((.since // 0) <= $now + $needs)
          | (if (.since // 0) > $now then "the step would run into" else "waiting for the end of" end) as $how
          | {text: "\($how) \($text)\(if .until then ", until \(.until | todate)" else "" end); \($lift)"}
        elif .kind == "pause" then select(.run == $run or .goal == $goal) | {text: "waiting for the end of \($text); \($lift)"}
        else select((.run == $run and .kind != "rollback")
            or (.goal == $goal and (.overruled | not) and ($id | IN($known | split(",")[]) | not)))
          | {text: "called off: \($text)", ends: true} end)
    | sort_by(.ends | not)[].text | gsub("[[:cntrl:]]"; " ")
  ' --slurp --argjson now "$now" --argjson needs "$1" --arg lease "$LEASE" --arg files "$FILES" \
    --arg run "$RUN" --arg goal "$GOAL" --arg known "$KNOWN_STOPS" <<<"$entries"
}

# may_begin NIGHT SECONDS: the check right before a disruption. If it fails, MISSING says what to
# wait for, or FINAL why no wait helps.
may_begin() {
  local clocks= stops night=
  FINAL=
  ((${#NIGHTS[@]} == 0)) || clocks=$(clocks_agree) || clocks="the cluster's clock can't be read"
  FAULT=$clocks
  stops=$(stops "$2") || { stops="the cluster's list of stops can't be read"; FAULT=$stops; }
  [ -n "$clocks" ] || night=$(window "$@") ||
    FINAL="no night has room. Add an approved one to NIGHTS"
  [[ $stops != "called off: "* ]] ||
    FINAL="${stops%%$'\n'*}. Ask them before you go on. Pools that are paused stay so"
  MISSING=$(printf '%s\n' "$stops" "$clocks" "$night" | sed '/^$/d')
  [ -z "$MISSING$FINAL" ]
}

# await_window NIGHT SECONDS: also waits for the end of each stop. Only a fault has a limit.
await_window() {
  local shown= since=$SECONDS
  until may_begin "$@"; do
    [ -z "$FINAL" ] || stop "$FINAL"
    [ -n "$FAULT" ] || since=$SECONDS
    ((SECONDS - since < WAIT_MINUTES * 60)) || give_up may_begin
    [ "$MISSING" = "$shown" ] || show <<<"$MISSING"
    shown=$MISSING
    pause
  done
}

# await_thaw: the same before a deletion, which needs no night.
await_thaw() {
  local NIGHTS=()
  await_window 1 0
}
