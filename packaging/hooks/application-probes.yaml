# Waits before each round of nodes until an application has recovered. Pass this file to --probes,
# not to --hooks: a probe runs before each round, and a hook only before the pool.
# With a maxUnavailable of 1, a round is one node.
#
# Change the namespace, the object and its number of replicas. Your login must be allowed to get, list
# and watch the object. If ready pods don't prove that your application has recovered, call a script
# that asks the application itself.
commands:
- program: oc
  args:
  - wait
  - --namespace=shop
  - statefulset/db
  - --for=jsonpath={.status.readyReplicas}=3
  - --timeout=9m
  timeout_seconds: 600 # the most that a probe may have; a probe that fails is tried three times
