# How many nodes of a pool have not been chosen for its target.
waiting() {
  get machineconfigpools,nodes | query 'pool($pool).spec.configuration.name as $target
    | [members($pool) | select(mco("desiredConfig") != $target)] | length' --arg pool "$1"
}
at_most_waiting() { waiting "$1" | query 'need(. <= $most; "\(.) nodes wait")' --argjson most "$2"; }
pool_at_rest() {
  get machineconfigpools,nodes |
    query 'members($pool) | need(idle; "node \(.metadata.name) is under way")' --arg pool "$1"
}

end_round() {
  within $((WAIT_MINUTES * 60)) close_pool "$1" && return 0
  trap - EXIT
  stop "pool $1 may be OPEN, and roll at any hour. Pause it: oc patch mcp/$1 --type merge -p '{\"spec\":{\"paused\":true}}' --field-manager=admin"
}

# round POOL TARGET WAITING: opens the pool until nodes are chosen. Those update under the pause.
round() {
  local before=$3 patch is_chosen=true
  patch=$(query '[{op: "test", path: "/spec/configuration/name", value: $target},
    {op: "add", path: "/spec/paused", value: false}]' --null-input --arg target "$2")
  OPEN_POOL=$1
  trap 'end_round "$OPEN_POOL"' EXIT
  oc patch "machineconfigpools/$1" --type json -p "$patch"
  within $((60 + before)) at_most_waiting "$1" $((before - 1)) || is_chosen=false
  end_round "$1"
  trap - EXIT
  await pool_paused "$1"
  $is_chosen || stop "no node of pool $1 was chosen; see the log of machine-config-controller"$'\n'"$(cordons "$1" | show)"
}

# roll POOL LEAVE NIGHT SECONDS: rounds, until only LEAVE nodes wait. Each must fit into a night.
roll() {
  local target before
  until holds at_most_waiting "$1" "$2"; do
    require pool_paused "$1"
    NEXT=rest await_clearance "$3" "$4"
    require pool_has_room "$1"
    target=$(target_of "$1")
    before=$(waiting "$1")
    if [ "$target" != "$(cat "$FILES/target-$1")" ]; then
      gate "release-pool-$1" "The pool has another configuration now. Nodes that are done may reboot again."
      echo "$target" >"$FILES/target-$1"
    elif may_begin "$3" "$4"; then
      round "$1" "$target" "$before"
    fi
  done
}
