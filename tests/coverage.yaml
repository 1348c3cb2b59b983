# Why a workflow does not run a check. tests/system/coverage.rs compares this with the plans of all
# workflows: each empty cell needs a reason, and a filled one must have none.
# `scopes` stands for the rows of activities/openshift/src/preflight/table.rs with such a scope, so a new row
# there needs no entry here.

groups:
  updates: [cluster-update, eus-update]
  migrations: [kuryr-to-ovn, ovn-to-sdn, sdn-to-ovn]
  central: [ovn-central-add, ovn-central-remove, ovn-central-replace]
  hosted: [hosted-backup, hosted-config, hosted-etcd-replace, hosted-etcd-restore, hosted-move,
    hosted-pool-replace, hosted-restart, hosted-restore, hosted-update]
  hosted-drains: [hosted-config, hosted-pool-replace, hosted-update]
  hosted-without-drains: [hosted-backup, hosted-etcd-replace, hosted-etcd-restore, hosted-move,
    hosted-restart, hosted-restore]
  hosted-repairs: [hosted-etcd-replace, hosted-etcd-restore, hosted-restore]

reasons:
# The checks of the updates.
- scopes: [own]
  except: [access, reconcilers]
  not_in: [migrations, central, hosted, vsphere-hardware]
  because: Their rows say that only the updates need them. Entries below add the details.
- scopes: [reboots]
  except: [clock]
  not_in: [central, hosted]
  because: These workflows reboot no node of a machine config pool.
- scopes: [releases]
  checks: [acknowledgements, credentials, freeze, images, os-images, path, platform, risks,
    upgradeable]
  not_in: [migrations, central, hosted-without-drains, hosted-config, hosted-pool-replace]
  because: They judge a new release, and these workflows request none.
- checks: [acknowledgements, images, path, platform, risks, upgradeable]
  not_in: [hosted-update]
  because: hosted-path, hosted-supported, hosted-images and hosted-health judge these from the
    HostedCluster, and the run asks for each acknowledgement.
- checks: [mirror, release-signature]
  not_in: [migrations, central, hosted-without-drains, hosted-config, hosted-pool-replace]
  because: They judge a new release, and these workflows request none.
- checks: [mirror, release-signature]
  not_in: [hosted-update]
  because: hosted-images asks the mirrors. HyperShift verifies no signature of a release.
- checks: [credentials, os-images]
  not_in: [hosted-update]
  because: They read the objects of the cloud-credential and machine-config operators. HyperShift
    does the work of both for a hosted cluster.
- checks: [freeze]
  not_in: [hosted-update]
  because: It only advises a day between two updates. A blackout still keeps every step waiting.
- checks: [certificates, enforce-pause]
  not_in: [migrations, central, hosted]
  because: They guard machine config pools for the days of --pause-days. Of these runs only a
    rollback pauses any, until its next gate and window, and it can't know how long that is.
- checks: [window]
  not_in: [migrations, central, hosted]
  because: It compares the time of a cluster's hop with the windows. A migration makes it for its
    rollouts, but only if it has windows. The other workflows look for a window that fits each step,
    and the plan fails without one.
- checks: [lock]
  not_in: [migrations, central, hosted]
  because: It only announces what every start enforces when it takes the lease.
- checks: [alerts]
  not_in: [migrations, central, hosted]
  because: Only on request, with --alerts. Their clusters may have no such monitoring.
- checks: [operators]
  not_in: [migrations]
  because: Their next step waits until all operators are healthy, and fails if they are not.
- checks: [cordons, leftovers, nodes, pools]
  not_in: [migrations]
  because: The check network blocks on each paused, degraded or updating pool, on each node that
    is cordoned or not ready, and finds earlier migrations. Overrides only hinder updates.
- checks: [backup]
  not_in: [migrations]
  because: The gate etcd-backup asks for one.
- checks: [hosted-clusters]
  not_in: [migrations]
  because: It appears only on a management cluster, and the cluster of this test is none.
- checks: [backup, etcd, hosted-clusters, leftovers, operators, pools, rendered-configs, version]
  not_in: [central]
  because: They read objects of OpenShift, and Kube-OVN runs on any Kubernetes. The run reboots no
    node, and copies both databases itself.
- checks: [cordons, nodes]
  not_in: [central]
  because: The check ovn-central judges the nodes that get a member. A broken node is often why the
    run is started.
- scopes: [drains]
  except: [webhooks]
  checks: [budgets, capacity, evictable, health-checks, out-of-band]
  not_in: [central, hosted-without-drains]
  because: They drain and reboot no node. Pods that they delete or roll are not evicted, so no PDB
    applies. A restore that deletes machines says so at its gate.
- checks: [budgets, capacity, evictable, health-checks]
  not_in: [hosted-drains]
  because: hosted-drains runs the same forecast for the chosen pools, and hosted-remediation judges
    their health checks.
- checks: [out-of-band]
  not_in: [hosted-drains]
  because: It reads the cluster's own BareMetalHosts, which a hosted cluster does not have.
- checks: [backup, cordons, etcd, hosted-clusters, leftovers, nodes, operators, pools,
    rendered-configs, version]
  not_in: [hosted]
  because: They judge the management cluster for a change of its own nodes. The checks named hosted-
    and pools-steady judge the same for a hosted cluster.
- checks: [webhooks]
  not_in: [hosted-backup]
  because: It removes no pod. If Velero can't start one, the backup fails and nothing else does.

# The checks of one family.
- checks: [network]
  not_in: [updates, central, hosted]
  because: They do not change the network plugin.
- checks: [ovn-central]
  not_in: [updates, migrations, hosted]
  because: They do not change Kube-OVN's databases.
- checks: [agents-separate, backup-content, backup-tool, fixed-names, hosted-access,
    hosted-certificates, hosted-copy, hosted-deletable, hosted-drains, hosted-etcd, hosted-health,
    hosted-images, hosted-leftovers, hosted-path, hosted-proxy, hosted-remediation, hosted-replicas,
    hosted-skew, hosted-supported, management-room, namespace-shared, operator, pools-steady,
    source-fenced, spare-machines, target-cluster]
  not_in: [updates, migrations, central]
  because: They judge one hosted cluster, and these workflows change none.

# Mirroring.
- checks: [release-mirror]
  not_in: [updates, migrations, central, hosted, vsphere-hardware]
  because: They copy no image.
- scopes: [own, releases]
  except: [access, reconcilers]
  not_in: [release-mirror]
  because: It prepares an update, which runs them itself. The check release-mirror judges the
    releases and the pools.
- scopes: [drains, reboots]
  not_in: [release-mirror]
  because: They run only if a new mirror rule drains the nodes, and this test needs no rule.
- checks: [reconcilers]
  not_in: [release-mirror]
  because: It changes only objects of its own.
- checks: [agents-separate, backup-content, backup-tool, fixed-names, hosted-access,
    hosted-certificates, hosted-copy, hosted-deletable, hosted-drains, hosted-etcd, hosted-health,
    hosted-images, hosted-leftovers, hosted-path, hosted-proxy, hosted-remediation, hosted-replicas,
    hosted-skew, hosted-supported, management-room, namespace-shared, network, operator, ovn-central,
    pools-steady, source-fenced, spare-machines, target-cluster, vsphere]
  not_in: [release-mirror]
  because: It changes no network, hosted cluster or virtual machine.

# Virtual hardware.
- checks: [vsphere]
  not_in: [updates, migrations, central, hosted]
  because: They change no virtual machine. An update runs it with --vsphere-hardware.
- scopes: [releases]
  checks: [acknowledgements, certificates, credentials, enforce-pause, freeze, images, leftovers,
    mirror, os-images, path, platform, release-signature, risks, upgradeable]
  not_in: [vsphere-hardware]
  because: It requests no release and pauses no pool.
- checks: [alerts, backup, lock, window]
  not_in: [vsphere-hardware]
  because: As for a migration. The gate upgrade-control-plane asks for a backup.
- checks: [cordons, nodes, operators, pools]
  not_in: [vsphere-hardware]
  because: The check vsphere blocks on each node that is down, cordoned or updating, and each node's
    turn has a recheck of the operators and pools.
- checks: [hosted-clusters]
  not_in: [vsphere-hardware]
  because: It appears only on a management cluster, and the cluster of this test is none.
- checks: [agents-separate, backup-content, backup-tool, fixed-names, hosted-access,
    hosted-certificates, hosted-copy, hosted-deletable, hosted-drains, hosted-etcd, hosted-health,
    hosted-images, hosted-leftovers, hosted-path, hosted-proxy, hosted-remediation, hosted-replicas,
    hosted-skew, hosted-supported, management-room, namespace-shared, network, operator, ovn-central,
    pools-steady, source-fenced, spare-machines, target-cluster]
  not_in: [vsphere-hardware]
  because: It changes neither the network nor a hosted cluster.

# Among the workflows for hosted clusters.
- checks: [hosted-path, hosted-proxy, hosted-skew, hosted-supported]
  not_in: [hosted-without-drains, hosted-config, hosted-pool-replace]
  because: They judge a new release. For a move, target-cluster asks the target's operator.
- checks: [hosted-proxy]
  not_in: [hosted-update]
  because: It appears only behind a proxy, and the cluster of this test has none.
- checks: [hosted-changes]
  not_in: [updates, migrations, central, hosted-without-drains, hosted-pool-replace, hosted-update,
    release-mirror, vsphere-hardware]
  because: It judges the manifests of --changes. An update runs it too if it is given any.
- checks: [hosted-access, hosted-drains, spare-machines]
  not_in: [hosted-without-drains]
  because: They drain no node and surge no pool, so they need neither the hosted API nor spare
    machines.
- checks: [hosted-remediation, pools-steady]
  not_in: [hosted-backup, hosted-restart, hosted-repairs]
  because: A backup and a restart leave the machines alone. A repair must also start while they are
    in trouble.
- checks: [hosted-certificates, hosted-health, hosted-replicas]
  not_in: [hosted-repairs]
  because: A repair is for a control plane that is in trouble, and its gate names the outage.
- checks: [hosted-certificates, hosted-health, hosted-images, hosted-leftovers, hosted-replicas,
    management-room, operator]
  not_in: [hosted-backup]
  because: A backup changes no pod of the control plane, and is also wanted of one that is ailing or
    paused. It leaves the pauses that it finds.
- checks: [hosted-certificates, hosted-etcd, hosted-images, hosted-replicas, management-room]
  not_in: [hosted-pool-replace]
  because: It rolls nothing in the control plane, and hosted-health blocks if that is unhealthy.
- checks: [hosted-certificates, hosted-replicas]
  not_in: [hosted-move]
  because: Each pod starts again on the target, and so loads the current certificates. The gate names
    the outage, whatever the number of replicas.
- checks: [hosted-images, management-room]
  not_in: [hosted-repairs]
  because: Pods come back in place of those that were removed, with the images that they had.
- checks: [hosted-images]
  not_in: [hosted-move]
  because: The run waits until the target's operator has accepted the release, while the source can
    still be started again.
- checks: [management-room]
  not_in: [hosted-move]
  because: It fits copies of running pods beside them, and the target has none yet.
- checks: [hosted-etcd]
  not_in: [hosted-restore]
  because: The run replaces etcd, whatever its state.
- checks: [hosted-leftovers]
  not_in: [hosted-etcd-replace]
  because: The run needs the cluster paused, and leaves a pause that it finds.
- checks: [hosted-etcd]
  not_in: [hosted-config]
  because: The fields that it changes roll no member of etcd.
- checks: [hosted-copy]
  not_in: [hosted-etcd-replace, hosted-config, hosted-pool-replace, hosted-restart]
  because: The first takes a snapshot itself, and the others do not touch etcd's data.
- checks: [hosted-copy]
  not_in: [hosted-update]
  because: It could only remind, on every cluster. OADP is optional, and a snapshot of etcd leaves no
    record. The manual says to take a backup first.
- checks: [backup-content, hosted-copy]
  not_in: [hosted-etcd-restore]
  because: They appear with --from, and this test restores from a volume.
- checks: [agents-separate, backup-content, backup-tool, hosted-deletable, namespace-shared]
  not_in: [hosted-drains, hosted-etcd-replace, hosted-restart]
  because: They guard backups, and deleting and restoring a hosted cluster. These runs do neither.
- checks: [agents-separate, backup-tool, hosted-deletable, namespace-shared]
  not_in: [hosted-etcd-restore]
  because: It replaces only etcd's data, without OADP.
- checks: [agents-separate, backup-content, hosted-deletable, namespace-shared]
  not_in: [hosted-backup]
  because: It deletes and restores nothing, and checks the content once the backup exists.
- checks: [hosted-deletable]
  not_in: [hosted-move, hosted-restore]
  because: It appears only where the operator deletes the cluster. A move never lets it, nor does a
    restore on Agent, the platform of this test.
- checks: [hosted-silent-nodes]
  not_in: [updates, migrations, central, hosted, release-mirror, vsphere-hardware]
  because: Every hosted workflow runs it, but it appears only if a control plane has a pod or a volume
    on a silent node.
- checks: [hosted-outage]
  not_in: [updates, migrations, central, hosted, release-mirror, vsphere-hardware]
  because: The workflows that stop a hosted control plane run it, but it appears only if they depend on
    something that the hosted cluster serves.
- checks: [fixed-names, source-fenced, target-cluster]
  not_in: [hosted-drains, hosted-backup, hosted-restart, hosted-repairs]
  because: The control plane stays on its management cluster.
- checks: [backup-content, source-fenced]
  not_in: [hosted-move]
  because: A plan can't show them. The run checks the backup once it has taken it, and the source
    once it has stopped it.

# What the vendor's chapters warn of or require, and no check looks for.
hazards:
- chapter: Pin images
  hazard: A node can pin only images whose manifest it can inspect.
  workflows: [updates]
  because: The node reports that itself. The run then unpins the images, and the hop goes ahead.
- chapter: Replace ovn-central node
  hazard: Every node must reach the client ports of a new member.
  workflows: [ovn-central-add, ovn-central-replace]
  because: Nothing listens there before the member starts. Clients keep the addresses of the other
    members.
- chapter: Updating a cluster that includes RHEL compute machines
  hazard: firewalld on a worker blocks access to its logs.
  workflows: [updates]
  because: The update neither enables it nor needs those logs, and a host may have opened the port.
- chapter: Updating a cluster that includes RHEL compute machines
  hazard: A hook must be a file of tasks that can run twice, and its failure stops the playbook.
  workflows: [updates]
  because: Only running a hook shows that. The run names the task that failed, and asks before a
    retry.
- chapter: Updating a cluster that includes RHEL compute machines
  hazard: The machine that runs the playbook needs RHEL 8.
  workflows: [updates]
  because: rhel-hosts runs Ansible and oc on it, and compares the release of the playbook.
- chapter: Updating a cluster in a disconnected environment
  hazard: The login that may write to the mirror must not become the pull secret of the cluster.
  workflows: [release-mirror]
  because: windlass neither reads nor writes that Secret.
- chapter: Updating a cluster in a disconnected environment
  hazard: The nodes need a login for the mirror, and its CA.
  workflows: [updates]
  because: windlass may not read the pull secret. A release that the cluster fails to pull is
    refused before any node changes, and release-mirror lets a node pull.
- chapter: Updating a cluster in a disconnected environment
  hazard: oc should be of the target release.
  workflows: [release-mirror]
  because: It only copies images by digest, and the run reads back what the mirror has.
- chapter: Updating a cluster in a disconnected environment
  hazard: An update service needs the CA of the mirror, and a route name of at most 63 characters.
  workflows: [release-mirror]
  because: windlass installs no update service. The run fails unless the existing one offers the
    path.
- chapter: Image configuration resources
  hazard: allowedRegistries must cover the release also on a cluster without mirrors.
  workflows: [updates]
  because: The repositories of a release are known only from its image, which windlass reads only
    from a mirror or for --to-image. They stay the same within a major release.
- chapter: Backing up etcd
  hazard: A snapshot has a high I/O cost, so take it outside peak hours.
  workflows: [updates, migrations]
  because: No object says when those are. The user chooses the start and the windows.
- chapter: Backing up etcd
  hazard: With etcd encryption, store the archive with the keys apart from the snapshot.
  workflows: [updates, migrations]
  because: A restore needs both in one directory. The manual warns, and the program of
    --etcd-backup-upload can separate them.
- chapter: Hosted control planes, updating
  hazard: The management cluster and the multicluster engine are to be at their newest releases
    first.
  workflows: [hosted-update]
  because: Only the range of releases that the operator supports can stop an update, and
    hosted-supported checks that.
- chapter: Hosted control planes, updating
  hazard: The hosted cluster is to be imported, and on bare metal or on OpenShift Virtualization on
    bare metal.
  workflows: [hosted-update]
  because: These are terms of support that were settled at the installation. The run uses no
    ManagedCluster, and an update changes no platform.
- chapter: Hosted control planes, disaster recovery
  hazard: The data of the workloads needs a backup of its own before the hosted cluster is deleted.
  workflows: [hosted-backup, hosted-restore]
  because: That backup is made inside the hosted cluster, whose API may be down. The claims that the
    deletion takes along are checked.
- chapter: Hosted control planes, disaster recovery
  hazard: The DNS names must lead to the new management cluster, on AWS through external-dns.
  workflows: [hosted-move]
  because: What the nodes resolve cannot be seen from here. The gate switch-names asks, and the
    pools stay paused until the nodes have followed.
- chapter: Hosted control planes, disaster recovery
  hazard: On AWS, both management clusters must be in one region.
  workflows: [hosted-move]
  because: The roles read neither the Infrastructure nor the AWS credentials of the target. The
    manual lists this among the checks to make by hand.
- chapter: Hosted control planes, machine configuration
  hazard: Tuned objects of one hosted cluster must not define different profiles of one name.
  workflows: [hosted-config, hosted-update]
  because: While a profile is changed pool by pool, both versions exist by design, so a check would
    refuse every such change.
- chapter: Hosted control planes, machine configuration
  hazard: The nodes must reach a new time server, proxy or mirror.
  workflows: [hosted-config, hosted-update]
  because: windlass runs nothing on hosted nodes. The first pool is the test, and a second run goes
    back.
- chapter: Migrating from the OpenShift SDN network plugin
  hazard: The cluster should have the latest patch release.
  workflows: [sdn-to-ovn]
  because: The chapter names no release. The plan blocks those without the live migration, and a
    migration does not depend on an update service.
- chapter: Migrating from the OpenShift SDN network plugin
  hazard: Networks outside the cluster may overlap OVN-Kubernetes' internal subnets.
  workflows: [sdn-to-ovn, kuryr-to-ovn]
  because: No object lists the networks that pods call. The cluster's own ranges are checked.
- chapter: Migrating from the OpenShift SDN network plugin
  hazard: Pods and nodes get new addresses and subnets.
  workflows: [migrations]
  because: It holds for every offline migration, and no object shows who relies on an address.
- chapter: Migrating from the OpenShift SDN network plugin
  hazard: A cloud's firewall must allow the tunnel port.
  workflows: [sdn-to-ovn, ovn-to-sdn]
  because: Only OpenStack's rules can be read, with its login. Elsewhere the plan warns.
- chapter: Migrating from the OpenShift SDN network plugin
  hazard: Hosts may have routing policies, or static routes that nmstate does not report.
  workflows: [sdn-to-ovn]
  because: Reading them takes root on every host, which a plan does not use.
- chapter: Migrating from the OpenShift SDN network plugin
  hazard: Only the listed platforms are supported.
  workflows: [sdn-to-ovn, ovn-to-sdn]
  because: A user-provisioned cluster on any of them may report the platform None.
- chapter: Updating a cluster using the CLI
  hazard: unsupportedConfigOverrides of an operator may block the update.
  workflows: [updates]
  because: An operator that minds reports Upgradeable=False, which upgradeable reads. Reading the
    configuration of each operator would need rights to some thirty kinds.
- chapter: Control Plane Only update
  hazard: oc should have the target's version.
  workflows: [updates]
  because: The update is made through the API. The oc of a RHEL playbook has a check of its own.
- chapter: Control Plane Only update
  hazard: A fault at the middle release may need the workers at that release.
  workflows: [eus-update]
  because: It can't be known beforehand. After a cancel, cluster-update to that release updates them.
- chapter: Canary rollout update
  hazard: Pools should not be taken to different releases.
  workflows: [updates]
  because: No pool rolls before the last hop, and the final verification reads each node's release.
- chapter: Performing a Control Plane Only update
  hazard: An operator's version is not supported on a release, although its bundle states no limit.
  workflows: [updates]
  because: Only the vendor's support matrix says so, and neither the cluster nor a catalog has it.
- chapter: Updating OpenShift Virtualization
  hazard: Without --operators update, VMs still lack an earlier update when the cluster leaves 4.16.
  workflows: [updates]
  because: A person then updates Virtualization by its own procedure, which has this check. With the
    option, the plan counts these VMs.
