DEFINITIONS+='
  def mco($key): .metadata.annotations["machineconfiguration.openshift.io/" + $key] // "";
  def idle: mco("currentConfig") == mco("desiredConfig") and mco("currentImage") == mco("desiredImage")
    and (mco("state") | IN("Done", "")) and mco("desiredDrain") == mco("lastAppliedDrain")
    and (mco("desiredDrain") | startswith("drain-") | not);
  def at_rest: idle and is("Ready");
  def selects($labels): . != null and all(.matchLabels // {} | to_entries[]; $labels[.key] == .value)
    and all(.matchExpressions[]?; $labels[.key] as $value | any(.values[]?; . == $value) as $in
      | {In: $in, NotIn: ($in | not), Exists: ($value != null), DoesNotExist: ($value == null)}[.operator]);
  def pools: kind("MachineConfigPool");
  def pool($name): first(pools | select(.metadata.name == $name)) // error("no pool \($name)");
  def of_control_plane: .metadata.name == "master"
    or .metadata.labels["operator.machineconfiguration.openshift.io/required-for-upgrade"] != null;
  def members($name): [pools] as $pools | kind("Node") | .metadata.labels as $labels
    | select($labels["kubernetes.io/os"] != "windows")
    | select($name == ($pools | map(select(.spec.nodeSelector | selects($labels)).metadata.name)
      | min_by({master: 0, worker: 2}[.] // 1)));
  def behind($name): pool($name) as $pool | $pool.spec.configuration.name as $target
    | ($pool | need(observed; "the status of pool \($name) is stale")),
      (members($name) | need(mco("currentConfig") == $target and idle;
        "node \(.metadata.name) is not back with \($target)"));
  def cordons($name): members($name) | select(.spec.unschedulable and at_rest)
    | "node \(.metadata.name) is cordoned; if it may take pods: oc adm uncordon \(.metadata.name)";
  def unreported($name): need(pool($name) | .status.configuration.name == .spec.configuration.name and is("Updated");
    cordons($name), "pool \($name) is not updated");
  def unfinished($name): behind($name), need(pool($name).spec.paused | not; "pool \($name) is paused"),
    if (pool($name) | of_control_plane) or all(members($name); is("Ready") and (.spec.unschedulable | not))
    then unreported($name) else empty end;'

target_of() { get "machineconfigpools/$1" | query .spec.configuration.name; }
pool_updated() { get machineconfigpools,nodes | query 'unfinished($pool)' --arg pool "$1"; }

# Cordoned and unready nodes take slots, and can leave the controller no node to choose.
cordons() { get machineconfigpools,nodes | query 'cordons($pool)' --arg pool "$1"; }
pool_has_room() {
  get machineconfigpools,nodes | query '([members($pool)] | length) as $nodes
    | (pool($pool).spec.maxUnavailable // 1
      | if type == "string" then (rtrimstr("%") | tonumber) * $nodes / 100 | floor else . end) as $most
    | [cordons($pool), (members($pool) | select(idle and (at_rest | not)) | "node \(.metadata.name) is not ready")]
    | select(length >= $most)[]' --arg pool "$1"
}

# Once the controller has seen the pause, it chooses no further node.
pool_paused() {
  get "machineconfigpools/$1" | query 'need(.spec.paused and observed; "the pause is not in force")'
}

# healthy [NEXT]: for a "hop", for the "rest" of an update, or for work on "all" nodes.
healthy() {
  get clusterversions,clusteroperators,machineconfigpools,nodes | query '
    def accepted($finding): any($accepted[]; . == $finding);
    def excused: $next == "rest" and idle and accepted("node \(.metadata.name) not-ready");
    any(kind("Node"); excused and (is("Ready") | not)) as $has_dead_node
    | (kind("ClusterVersion").status.conditions[]? | select(.status == "True")
      | select(.type == "Progressing" or .type == "Failing"
        and ($next == "all" or (.reason // "" | startswith("ClusterOperator") | not)))
      | "the cluster version is failing or progressing"),
    (kind("ClusterOperator") | .metadata.name as $name
      | (need(is("Available"); "unavailable"), need(is("Degraded") | not; "degraded"))
        // need($next == "rest" or (is("Progressing") | not); "progressing")
      | need(accepted("operator \($name) \(.)")
        or $has_dead_node and . == "degraded" and ($name | IN("machine-config", "network"));
        "operator \($name) is \(.)")),
    (kind("Node") | need(at_rest or excused; "node \(.metadata.name) is updating or not ready")),
    (pools | need(is("Degraded") | not; "pool \(.metadata.name) is degraded")),
    ((pools | select(.spec.paused | not).metadata.name) as $open
      | unfinished($open) // need($next != "all"; unreported($open)))
  ' --arg next "${1:-all}" --argjson accepted "${ACCEPTED:-[]}"
}

# Operators flap after a rollout, so it takes three good looks in a row.
await_healthy() {
  local end=$((SECONDS + WAIT_MINUTES * 60))
  until await healthy "$@" && pause && holds healthy "$@" && pause && holds healthy "$@"; do
    ((SECONDS < end)) || give_up healthy
  done
}

# The machine health checks that windlass or a runbook has paused. None without the Machine API.
our_checks() {
  local path=/apis/machine.openshift.io/v1beta1/namespaces/openshift-machine-api/machinehealthchecks answer
  if ! answer=$(oc get --request-timeout=2m --raw $path 2>&1 >/dev/null); then
    [[ $answer != *"(NotFound)"* ]] || return 0
  fi
  get machinehealthchecks.machine.openshift.io -n openshift-machine-api | query '.items[].metadata
    | select(.annotations["cluster.x-k8s.io/paused"] // "" | startswith("windlass/")).name'
}
check_resumed() { our_checks | jq -Rr --arg name "$1" 'select(. == $name) + " is paused"'; }
check_paused() {
  get "machinehealthchecks.machine.openshift.io/$1" -n openshift-machine-api --ignore-not-found |
    query 'need(.metadata.annotations["cluster.x-k8s.io/paused"]; "it is not paused")'
}
mark_checks() {
  local name
  while read -r name; do
    oc annotate "machinehealthchecks.machine.openshift.io/$name" -n openshift-machine-api --overwrite "$1"
  done <"$FILES/checks-to-pause"
}

# node_check_pauses NAME JSON: replaces our pause requests, and keeps those of others.
node_check_pauses() {
  local patch
  patch=$(get "nodehealthchecks/$1" | query '{metadata: (.metadata | {resourceVersion}), spec:
    {pauseRequests: ([.spec.pauseRequests[]? | select(startswith("windlass/") | not)] + $ours)}}
  ' --argjson ours "$2")
  oc patch "nodehealthchecks/$1" --type merge -p "$patch"
}

# [NEXT=…] await_clearance NIGHT SECONDS: health, a window and no stop. Health checks work meanwhile.
await_clearance() {
  until await healthy "${NEXT:-all}" && may_begin "$@"; do
    if ! holds our_checks; then
      keep checks-to-pause our_checks
      mark_checks cluster.x-k8s.io/paused-
    fi
    await_window "$@"
  done
  if [ -e "$FILES/checks-to-pause" ]; then
    mark_checks cluster.x-k8s.io/paused=windlass/runbook
    rm "$FILES/checks-to-pause"
  fi
}

# max_unavailable POOL JSON: notes the earlier value on the pool. null puts that back.
max_unavailable() {
  local patch
  patch=$(get "machineconfigpools/$1" | query '"windlass.dev/max-unavailable" as $key
    | (.metadata.annotations[$key] // "null" | fromjson) as $mark
    | (.spec.maxUnavailable | if $mark and . == $mark.to then $mark.from else . end) as $from
    | {spec: {maxUnavailable: ($to // $from)}, metadata: {resourceVersion: .metadata.resourceVersion,
        annotations: {($key): (if $to then {$from, $to} | tojson else null end)}}}' --argjson to "$2")
  oc patch "machineconfigpools/$1" --type merge -p "$patch"
}
