//! `cluster-update --to current`: the options that it refuses, and a cluster in which nothing waits.

use windlass_activities::update::target::Wanted;
use windlass_runner::{Failure, Planner};

use super::{ClusterUpdateArgs, Procedure};

impl ClusterUpdateArgs {
    pub(super) fn refuse_unusable_options(&self, wanted: &Wanted) -> Result<(), Failure> {
        if *wanted != Wanted::Current {
            if self.keep_paused {
                let message = "--keep-paused is only for --to current: an update ends with every \
                     pool unpaused and verified";
                return Err(Failure::usage(message, "leave it out"));
            }
            return Ok(());
        }
        let mut options = self.settings.of_releases().to_vec();
        options.push(("channel", self.channel.is_some()));
        match options.into_iter().find(|(_, is_given)| *is_given) {
            None => Ok(()),
            Some(("vsphere-hardware", _)) => Err(Failure::usage(
                "--vsphere-hardware needs every node to reboot, and --to current reboots only some",
                "leave it out; `windlass plan vsphere-hardware` upgrades the VMs",
            )),
            Some(("side-by-side", _)) => Err(Failure::usage(
                "--side-by-side would give a change that no node has tried to two pools at once",
                "leave it out",
            )),
            Some((option, _)) => Err(Failure::usage(
                format!("--{option} is for a new release, and --to current requests none"),
                "leave it out; to finish a stopped update with it, name its release in --to",
            )),
        }
    }
}

impl Procedure {
    /// Says why there is nothing to do, if the target is `current` and no change waits.
    pub async fn why_nothing_waits(&self, planner: &Planner) -> Result<Option<String>, Failure> {
        if !matches!(self, Self::ClusterUpdate(_)) {
            return Ok(None);
        }
        let mut input = self.input()?;
        if !input.rolls_changes() {
            return Ok(None);
        }
        planner.reached(&mut input).await
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::{CommandFactory as _, Parser as _};
    use windlass_workflows::update::ClusterUpdate;

    use super::*;

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        args: ClusterUpdateArgs,
    }

    /// Each of these changes the run's input. What follows an option's own value, it needs.
    const WORK: &[&str] = &[
        "accept-alert KubePodNotReady",
        "accept-check pools --reason CHG-1",
        "alerts block",
        "blackout 2099-12-24 --window DAILY",
        "block-alert KubePodNotReady --alerts block",
        "canary 10%",
        "delete-blocking-pods shop",
        "delete-blocking-pods-after 45m --delete-blocking-pods shop",
        "enforce-pause",
        "etcd-backup DIR",
        "etcd-backup-ssh core --etcd-backup DIR",
        "etcd-backup-upload true",
        "expect-node 12m",
        "hooks DIR/hooks.yaml",
        "keep-paused",
        "max-unavailable worker=2",
        "no-enforce-pause",
        "pause-days 14",
        "probes DIR/probes.yaml",
        "protect shop",
        "registry-auth DIR/probes.yaml",
        "registry-ca DIR/probes.yaml",
        "silence",
        "silence-alert KubePodNotReady --silence",
        "window DAILY",
        "windows DIR/windows.yaml",
        "workloads warn",
    ];

    const REFUSED: &[&str] = &[
        "accept-risk SlowDrains",
        "catalog index-v4.17.json",
        "ccoctl aws --credentials-commands",
        "channel stable-4.17",
        "credentials-commands",
        "credentials-manifests DIR",
        "expect-hop 4h",
        "graph graph.json",
        "operator-rules rules.yaml",
        "operators ask",
        "pause-for none",
        "prepull",
        "rhel-inventory hosts",
        "rhel-playbooks DIR",
        "side-by-side",
        "to-image r@sha256:aa",
        "upstream https://updates.example.com",
        "vcenter vcenter.example.com",
        "vsphere-hardware 19",
    ];

    const FILES: [(&str, &str); 3] = [
        ("hooks.yaml", "hooks: [{name: a, before: run, job: {namespace: b, image: c}}]"),
        ("probes.yaml", "http: [{url: 'https://shop.example.com'}]"),
        ("windows.yaml", "{zone: UTC, slots: [{days: [sat], from: '22:00', until: '06:00'}]}"),
    ];

    fn input(to: &str, words: &[String]) -> Result<ClusterUpdate, String> {
        let start = ["windlass", "--to", to].map(str::to_owned);
        let line = Line::try_parse_from(start.iter().chain(words)).map_err(|it| it.to_string())?;
        line.args.input().map_err(|failure| failure.message)
    }

    #[test]
    fn each_option_works_or_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in FILES {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let words = |row: &str| -> Vec<String> {
            let fill = |word: &str| {
                let word = word.replace("DAILY", "daily 22:00-06:00 UTC");
                word.replace("DIR", dir.path().to_str().unwrap())
            };
            format!("--{row}").split(' ').map(fill).collect()
        };
        for row in WORK {
            let needed = row.split_once(" --").map(|(_, rest)| words(rest));
            let without = input("current", &needed.unwrap_or_default()).unwrap();
            assert_ne!(input("current", &words(row)).unwrap(), without, "{row}");
        }
        for row in REFUSED {
            let refusal = input("current", &words(row)).unwrap_err();
            assert!(refusal.contains(&words(row)[0]), "{row}: {refusal}");
        }
        let refusal = input("latest", &words("keep-paused")).unwrap_err();
        assert!(refusal.contains("only for --to current"), "{refusal}");

        let rows = WORK.iter().chain(REFUSED).chain(&["to", "reason"]);
        let listed: BTreeSet<&str> = rows.filter_map(|row| row.split(' ').next()).collect();
        let command = Line::command();
        let shown = command.get_arguments().filter(|it| !it.is_hide_set());
        let all = shown.filter_map(clap::Arg::get_long);
        assert_eq!(all.collect::<BTreeSet<_>>(), listed);
    }
}
