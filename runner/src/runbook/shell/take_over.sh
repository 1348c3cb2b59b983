# lease_unchanged VERSION: no runner has worked since this runbook was printed.
lease_unchanged() {
  get leases/windlass -n windlass | query 'need(.metadata.resourceVersion == $version;
    "windlass or another runbook has worked here since; stop it, and print the runbook again")
  ' --arg version "$1"
}

# A runner that lives renews its lease in this time, and the last write of a dead one lands.
outwait_runner() {
  echo "   waiting ${SETTLE_SECONDS:=90} s, since the lease was not released"
  sleep "$SETTLE_SECONDS"
}
