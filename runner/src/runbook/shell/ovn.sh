# Below, DB is nb or sb, and ADDRESSES are separated by commas.
schema() { if [ "$1" = nb ]; then echo OVN_Northbound; else echo OVN_Southbound; fi; }
pods_at() {
  get pods -n "$NAMESPACE" -l app=ovn-central |
    query '.items[] | select(.status.hostIP == $address).metadata.name' --arg address "$1"
}

# in_member ADDRESS COMMAND...
in_member() {
  local pod
  pod=$(get pods -n "$NAMESPACE" -l app=ovn-central | query 'first(.items[] | select(.status
    | .hostIP == $address and .phase == "Running").metadata | select(.deletionTimestamp | not).name)
    // error("no pod of ovn-central runs at \($address)")' --arg address "$1") &&
    oc exec -n "$NAMESPACE" "pods/$pod" -c ovn-central -- "${@:2}"
}

DEFINITIONS+='
  def field($name): first(split("\n")[] | select(startswith($name + ": "))[($name | length) + 2:]) // "";
  def servers: [capture("\\((?<id>[0-9a-f]{4}) at (?<raft>[a-z]+:\\[?(?<address>[0-9a-f.:]+)\\]?:[0-9]+)\\)"; "g")];
  def variable($name): [.containers[].env[]? | select(.name == $name).value];'

# raft DB ADDRESS FILTER...: what one member reports.
raft() {
  in_member "$2" ovn-appctl -t "/var/run/ovn/ovn$1_db.ctl" cluster/status "$(schema "$1")" |
    query "${@:3}" --raw-input --slurp
}

# members_agree DB ADDRESSES [SERVERS]: each follows a leader in the planned cluster, and lists these servers.
members_agree() {
  local address cluster=CLUSTER_$1
  for address in ${2//,/ }; do
    raft "$1" "$address" '
      need(field("Cluster ID") | contains($cluster); "\($at) is in another Raft cluster"),
      need(field("Status") == "cluster member" and field("Leader") != "unknown"; "\($at) follows no leader"),
      need(field("Entries not yet committed") == "0" and field("Entries not yet applied") == "0"; "\($at) is behind"),
      (servers | map(.address) | sort | need($servers == "any" or . == ($servers | split(",") | sort); "\($at) lists \(.)"))
    ' --arg at "$address" --arg servers "${3:-$2}" --arg cluster "${!cluster}" || return
  done
}
both_agree() { members_agree nb "$@" && members_agree sb "$@"; }

# server_gone DB ADDRESSES SHORT-ID
server_gone() { raft "$1" "${2%%,*}" 'servers[] | select(.id == $id) | "\($id) is listed"' --arg id "$3"; }

# kick DB STAYING-ADDRESSES SHORT-ID ID: tells the leader, or a follower if the leader is to leave.
kick() {
  local teller server
  teller=$(raft "$1" "${2%%,*}" 'field("Leader") as $leader | ($staying | split(",")) as $stay
    | first(servers[] | select(.id == $leader).address | select(IN($stay[]))) // $stay[0]' --arg staying "$2")
  server=${4:-$(raft "$1" "$teller" 'servers[] | select(.id == $id).raft' --arg id "$3")}
  in_member "$teller" ovn-appctl -t "/var/run/ovn/ovn$1_db.ctl" cluster/kick "$(schema "$1")" "$server"
}

delete_pods() {
  local pod
  while read -r pod; do oc delete -n "$NAMESPACE" "pods/$pod" --ignore-not-found --wait=false; done
}

# variable_is WORKLOAD NAME VALUE [OR-VALUE]
variable_is() {
  get "$1" -n "$NAMESPACE" | query '.spec.template.spec | variable($name)
    | need(any(gsub(" "; "") | IN($one, $other)); "\($name) is \(.)")' --arg name "$2" --arg one "$3" --arg other "${4:-$3}"
}

# patch_workload WORKLOAD PATCH: a JSON patch in which [NAME] stands for the index of that entry.
patch_workload() {
  local patch
  patch=$(get "$1" -n "$NAMESPACE" | query '. as $object
    | [{op: "test", path: "/metadata/generation", value: .metadata.generation}, ($patch[]
      | (reduce (.path | split("/")[1:][]) as $key ([]; . as $path | . + [if $key | startswith("[")
          then $object | getpath($path) | map(.name) | index($key[1:-1]) else $key end])) as $path
      | ($object | getpath($path)) as $old | select(.op != "remove" or $old)
      | if $path[-1] == "nodeSelector"
        then .value += ($old // {} | with_entries(select(.key | IN("kubernetes.io/os", "kubernetes.io/arch"))))
        else . end
      | .path = "/" + ($path | map(tostring) | join("/")))]' --argjson patch "$2")
  oc patch "$1" -n "$NAMESPACE" --type json -p "$patch"
}

# with_pods WORKLOAD FILTER...: the filter has the workload, and its $pods.
with_pods() {
  { get "$1" -n "$NAMESPACE" && get pods -n "$NAMESPACE"; } | query '.[0].spec.selector.matchLabels as $labels
    | [.[1].items[] | select((.metadata | .labels + $labels == .labels and (.deletionTimestamp | not))
        and (.status.phase | IN("Succeeded", "Failed") | not))] as $pods | .[0] | '"$2" "${@:3}" --slurp
}
pods_ready() {
  with_pods "$1" 'need(observed and ($pods | length) == (.spec.replicas // .status.desiredNumberScheduled);
    "it has \($pods | length) pods"), ($pods[] | need(is("Ready"); "pod \(.metadata.name) is not ready"))'
}

# stale_pods WORKLOAD NAME VALUE
stale_pods() {
  with_pods "$1" '$pods[] | need(.spec | variable($name) | any(. == $value); .metadata.name)' --arg name "$2" --arg value "$3"
}
rolled_out() { stale_pods "$@" | sed 's/.*/pod & has the old addresses/' && pods_ready "$1"; }

# One at a time, since a restart interrupts the traffic of its node, which needs the databases to come back.
restart_stale_pods() {
  local pod
  until await pods_ready "$1" && holds stale_pods "$@"; do
    pod=${MISSING%%$'\n'*}
    await both_agree "$3" any
    require variable_is "$@"
    delete_pods <<<"$pod"
  done
}

no_monitor() { get deployments/kube-ovn-monitor -n "$NAMESPACE" --ignore-not-found | query .metadata.name; }
stranded_monitors() {
  with_pods deployments/kube-ovn-monitor '$pods[]
    | need(.status.hostIP | IN(null, ($members | split(",")[])); .metadata.name)' --arg members "$1"
}

# open_disk ADDRESS MANIFEST: starts a pod that has the parent of the databases' directory.
open_disk() {
  close_disk
  oc create --validate=false -f - <<<"$2"
  within 240 disk_open "$1" || stop "no helper pod runs at $1; see: oc describe -n $NAMESPACE pod windlass-host-runbook"
}
disk_pod() { get pods/windlass-host-runbook -n "$NAMESPACE" --ignore-not-found | query "$@" --slurp; }
disk_open() { disk_pod 'need(.[0].status | .phase == "Running" and .hostIP == $at; "no pod runs at \($at)")' --arg at "$1"; }
on_disk() { oc exec -n "$NAMESPACE" pods/windlass-host-runbook -c host -- "$@"; }
close_disk() { delete_pods <<<windlass-host-runbook; await disk_pod '.[] | "the pod still exists"'; }
helper_pods() { get pods -n "$NAMESPACE" -l app.kubernetes.io/managed-by=windlass | query '.items[].metadata.name'; }

reaches() {
  on_disk timeout 5 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2" || stop "the node can't connect to port $2 of $1"
}
no_directory() { on_disk ls -1A /host/origin | query 'select(. == $name) + " exists"' --raw-input --arg name "$1"; }
no_databases() {
  holds no_directory "$1" || on_disk ls -1A "/host/origin/$1" |
    query 'select(test("^ovn[ns]b_db[.]")) + " is of an earlier membership; move it away"' --raw-input
}
only_ovn_files() {
  [ "$1" = ovn ] || on_disk ls -1A "/host/origin/$1" |
    query 'need(contains("ovn"); "\(.) is no file of OVN; move only ovnnb_db.* and ovnsb_db.*")' --raw-input
}
