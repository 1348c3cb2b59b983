version() { get clusterversions/version | query "$@"; }
show_before() { version '"the \($field) was \(.spec[$field] // "not set")"' --arg field "$1" | show; }
channel_is() { version 'need(.spec.channel == $name; "the channel is another")' --arg name "$1"; }
requested() { version 'need(.spec.desiredUpdate.image == $image; "it is not requested")' --arg image "$1"; }

DEFINITIONS+='
  def offers($risks): .status | .availableUpdates[]?,
    (.conditionalUpdates[]? | select([.risks[].name] - ($risks | split(",")) == []).release);
  def accepted($image): .status.desired.image == $image;
  def conditions($type; $status): .status.conditions[]? | select(.type == $type and .status == $status);'

# offered IMAGE ACCEPTED-RISKS
offered() {
  version 'need(accepted($image) or (is("RetrievedUpdates") and any(offers($risks); .image == $image));
    "the release is not offered, or has other risks; see: oc adm upgrade --include-not-recommended")
  ' --arg image "$1" --arg risks "$2"
}

# newest MINOR ACCEPTED-RISKS
newest() {
  version '[offers($risks) | select(.version | startswith($minor + ".") and test("^[0-9.]+$"))]
    | max_by(.version | split(".") | map(tonumber)) // empty | {version, image}
  ' --arg minor "$1" --arg risks "$2"
}
minor_offered() { newest "$@" | query 'need(length > 0; "no such release is offered")' --slurp; }
pinned() { query "$2" <"$FILES/release-$1"; }

upgradeable() {
  get clusterversions,clusteroperators | query '.items[] | conditions("Upgradeable"; "False") | .message // .reason'
}

# acknowledge GATE: asks about what the release that runs now requires, and records the answer.
acknowledge() {
  local open
  open=$({ get clusterversions/version && get configmaps/admin-gates -n openshift-config-managed &&
    get configmaps/admin-acks -n openshift-config; } | query '. as [$version, $gates, $acks]
    | ($version.status.history[0].version | split(".")[:2] | join(".")) as $minor
    | $gates.data // {} | with_entries(select((.key | startswith("ack-\($minor)-")) and $acks.data[.key] != "true"))
  ' --slurp)
  [ "$open" != '{}' ] || return 0
  gate "$1" "Confirm what the vendor requires:" "$(query 'to_entries[] | "- \(.key): \(.value | tojson)"' <<<"$open")"
  oc patch configmaps/admin-acks -n openshift-config --type merge -p "$(query '{data: map_values("true")}' <<<"$open")"
}
acknowledged() {
  get configmaps/admin-acks -n openshift-config | query 'need(.data[$key] == "true"; $key)' --arg key "$1"
}

# The script would lift that pause later, as if it were its own.
pool_open() { get "machineconfigpools/$1" | query 'need(.spec.paused | not; "it is paused")'; }
ask_if_paused() {
  holds pool_open "$1" ||
    gate "paused-pool-$1" "Pool $1 is paused already; perhaps its nodes must not reboot. Update it all the same?"
}

pools_paused() {
  get machineconfigpools,nodes | query '
    (pools | select(of_control_plane or .spec.paused | not).metadata.name) as $name
    | need([members($name)] == []; "pool \($name) is not paused, so its nodes would reboot")'
}

# runs_release IMAGE: and no other is requested.
runs_release() {
  version '.status.history[0] as $last
    | need($last.image == $image and $last.state == "Completed";
        "the cluster has \($last.version), \($last.state); this step needs \($image), Completed"),
      (.spec.desiredUpdate | need((.image // "" | IN("", $image)) and (.version // "" | IN("", $last.version));
        "another update is requested"))
  ' --arg image "$1"
}

accepted() {
  version 'select(accepted($image) | not)
    | "the release is not accepted yet", conditions("ReleaseAccepted"; "False").message' --arg image "$1"
}

# A request that stays could start at any hour, so one that is not accepted is withdrawn.
await_accepted() {
  local patch
  within 900 accepted "$1" && return 0
  require requested "$1"
  patch=$(version 'select(accepted($image) | not)
    | {metadata: (.metadata | {resourceVersion}), spec: {desiredUpdate: null}}' --arg image "$1")
  [ -n "$patch" ] || return 0
  oc patch clusterversions/version --type merge -p "$patch"
  stop "the cluster has not accepted the release, so the request was withdrawn; see: oc adm upgrade"
}

# Each operator that is left has a line, so that a long hop shows its progress.
control_plane_at() {
  get clusterversions,clusteroperators,machineconfigpools,nodes | query '[kind("ClusterOperator")] as $operators
    | (kind("ClusterVersion") | select(.status.history[0] | .image == $image and .state == "Completed" | not)
      | "the update is not complete", conditions("Progressing", "Failing"; "True").message,
        (.status.desired.version as $to | $operators[]
          | need(any(.status.versions[]?; .name == "operator" and .version == $to);
            "operator \(.metadata.name) is not at \($to)")))
    // unfinished(pools | select(of_control_plane).metadata.name)' --arg image "$1"
}

# A pool looks updated until it gets the configuration of the new release.
rendered() {
  local target
  target=$(target_of "$1") || return
  { get clusterversions/version && get "machineconfigs/$target"; } | query '.[0].status.history[0] as $last
    | .[1] | need($last.state == "Completed" and mco("release-image-version") == $last.version;
      "the pool has no configuration of a completed update to \($last.version)")' --slurp
}

tight_budgets() {
  get poddisruptionbudgets -A | query '.items[] | select(.status | .disruptionsAllowed == 0 and .expectedPods > 0)
    | "PDB \(.metadata.namespace)/\(.metadata.name) allows no eviction now"'
}

# An unpause would reboot no node.
pool_idle() {
  local image
  image=$(version '.status.history[0].image') && runs_release "$image" && rendered "$1" &&
    get machineconfigpools,nodes | query 'behind($pool)' --arg pool "$1"
}

# A pool that this script has rolled goes back to its gate. The final check would wait for it in vain.
stays_paused() {
  local number
  show <<<"$MISSING"
  for number in "${!TITLES[@]}"; do
    [ "${TITLES[number]}" != "gate release-pool-$1" ] ||
      stop "pool $1 has more to roll out, and stays paused. That needs its gate again" "$number"
  done
  echo "Pool $1 stays paused, since nodes would reboot."
}
pools_open() {
  get machineconfigpools | query 'pools | need(.spec.paused | not;
    "pool \(.metadata.name) is still paused; print a new runbook to roll it, or unpause it when its nodes may reboot")'
}

# A run notes on a pool since when it is paused.
pause_date() { get "machineconfigpools/$1" | query '.metadata.annotations["windlass.dev/paused-since"] // empty'; }
forget_pause() { holds pause_date "$1" || oc annotate "machineconfigpools/$1" windlass.dev/paused-since- windlass.dev/pausing-run-; }

close_pool() { oc patch "machineconfigpools/$1" --type merge -p '{"spec":{"paused":true}}' --field-manager=admin >&2; }

no_policy() {
  get machineconfigpools | query 'pools.metadata
    | need(.annotations | .["windlass.dev/guarded"] // .["windlass.dev/held-by"] | not;
      "the admission policy of a run holds pool \(.name); see: windlass leftovers")'
}

# The open pools that only the admission policy of a run holds back.
pools_closed() {
  { get machineconfigpools && get validatingadmissionpolicies/windlass-tickets --ignore-not-found; } | query '
    (.[1].spec.variables[]? | select(.name == "released").expression | fromjson) as $released
    | .[0] | pools | select(of_control_plane or .spec.paused | not).metadata.name
    | need(IN($released[]); "pool \(.) would roll without the policy; pause it")' --slurp
}

all_updated() {
  get machineconfigpools,nodes | query 'unfinished(pools.metadata.name), (members(pools.metadata.name)
    | need(.status.nodeInfo.kubeletVersion | startswith($kubelet); "node \(.metadata.name) has another kubelet"))
  ' --arg kubelet "$1"
}
