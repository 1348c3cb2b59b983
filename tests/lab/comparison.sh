# shellcheck shell=bash
# For the scenes that drive the comparison of workloads. The lab has no OpenShift to update, so they
# call its activities through an example, and a reboot stands for a node's update.

need_comparison() {
  COMPARE=${WINDLASS_LAB_COMPARE:-$(dirname "$WINDLASS")/examples/compare_workloads}
  [[ -x $COMPARE ]] || die "$COMPARE is missing: run 'cargo build --workspace --example compare_workloads'"
  log_in ovn-central-replace
}

compare() { as_runner timeout $((3 * LIMIT)) "$COMPARE" comparison.json "$1" shop | tee -a reports >report; } # list|watch|wait
reports() { jq -e "$1" report >/dev/null; } # CONDITION
