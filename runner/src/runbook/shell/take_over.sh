# What a runner, or a command for the run, changes on the lease. A new stop changes none of it.
DEFINITIONS+='
  def unchanged($run; $printed): need({uid: .metadata.uid, epoch: (.spec.leaseTransitions // 0),
      renewed: .spec.renewTime, marks: (.metadata.annotations // {}
        | with_entries(select(.key | endswith($run) and (startswith("windlass.dev/stop-") | not))))} == $printed;
    "windlass or another runbook has worked here since; stop it, and print the runbook again");'

lease_unchanged() {
  get leases/windlass -n windlass |
    query 'unchanged($run; $printed)' --arg run "$RUN" --argjson printed "$PRINTED_LEASE"
}

# take_lease PATCH: tries again if someone writes the lease between the read and the patch.
take_lease() {
  local try patch
  for try in {1..5}; do
    patch=$(get leases/windlass -n windlass | query '.metadata.resourceVersion as $version
      | $patch | .metadata.resourceVersion = $version' --argjson patch "$1")
    require lease_unchanged
    oc patch leases/windlass -n windlass --type merge -p "$patch" && return 0
  done
  return 1
}

# A runner that lives renews its lease in this time, and the last write of a dead one lands.
outwait_runner() {
  echo "   waiting ${SETTLE_SECONDS:=90} s, since the lease was not released"
  sleep "$SETTLE_SECONDS"
}
