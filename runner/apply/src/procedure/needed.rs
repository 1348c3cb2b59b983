//! The options that a workflow can't do without, for the examples in the help and in a new file.

/// Each workflow's required arguments, for the examples.
const NEEDED: [(&str, &str); 16] = [
    ("eus-update", " --to 4.18"),
    ("cluster-update", " --to latest-patch"),
    ("release-mirror", " --to 4.18 --registry mirror.example.com:8443"),
    ("hosted-update", " --cluster clusters/shop --to 4.18"),
    ("hosted-config", " --cluster clusters/shop --changes chrony.yaml"),
    ("hosted-restart", " --cluster clusters/shop"),
    ("hosted-pool-replace", " --cluster clusters/web --pool web-a --upgrade-type InPlace"),
    ("hosted-etcd-replace", " --cluster clusters/shop --member etcd-1"),
    ("hosted-etcd-restore", " --cluster clusters/shop"),
    ("hosted-backup", " --cluster clusters/shop"),
    ("hosted-restore", " --cluster clusters/shop --from nightly"),
    ("hosted-move", " --cluster clusters/shop --to-context target"),
    ("vsphere-hardware", " --to 19 --vcenter vcenter.example.com"),
    ("ovn-central-remove", " --node control-plane-2"),
    ("ovn-central-add", " --node worker-0"),
    ("ovn-central-replace", " --node control-plane-2 --with worker-0"),
];

/// An example of the options that a workflow can't do without: ` --to 4.18`.
pub fn needed_options(workflow: &str) -> &'static str {
    let needed = NEEDED.iter().find(|(name, _)| *name == workflow);
    needed.map_or("", |(_, options)| options)
}
