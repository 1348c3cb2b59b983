//! A search for holes in the rule. A seed makes a story: a workflow with its options, and what
//! people, machines and neighbours do to it. Each command of the story is parsed and run in this
//! process, against simulated clusters, on a paused clock.
//!
//! CONTRIBUTING.md says how to run it.

mod accounts;
mod blocked_drains;
mod cast;
mod checks;
mod cluster;
mod colleague;
mod draw;
mod dying_nodes;
mod exposure;
mod finding;
mod followed;
mod follower;
mod lost_journals;
mod lost_steps;
mod machine;
mod mishaps;
mod neighbours;
mod node_off;
mod objections;
mod offers;
mod pager;
mod person;
mod play;
mod process;
mod regressions;
mod routine;
mod setting;
mod shrink;
mod story;
mod table;
mod tally;
mod three_weeks;
mod window_hooks;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use clap::Subcommand as _;
use finding::{Finding, FindingKind};
use play::Play;
use story::Story;
use tally::Tally;
use windlass_apply::procedure::Procedure;
use windlass_history::report::format::PushLine as _;
use windlass_tests::{seeds, soaking};

/// As much as the command's main thread has.
const STACK: usize = 8 << 20;

#[derive(Default)]
struct Telling {
    /// What windlass itself has noted in the histories.
    notes: Vec<String>,
    script: Vec<String>,
    findings: Vec<Finding>,
    /// The disruptions that came while the promise was weaker.
    unasked: usize,
    disruptions: usize,
    /// Those of the first cluster that began while its machine health check was active.
    under_health_check: usize,
    deleted_pods: usize,
    /// A command has warned that the cluster may lack a decision.
    has_unwitnessed_word: bool,
    tally: Tally,
    /// When the first cluster left its balancer, and when it came back, in turn.
    balancer_moves: Vec<DateTime<Utc>>,
}

impl Telling {
    fn of(story: &Story) -> Self {
        let is_verbose = setting_of("WINDLASS_SEARCH_LOG").is_some();
        let told = std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().stack_size(STACK);
            thread.spawn_scoped(scope, || Self::on_own_clock(story, is_verbose)).unwrap().join()
        });
        told.unwrap_or_else(|_| Self {
            findings: vec![Finding {
                kind: FindingKind::Panic,
                text: "its message is above".to_owned(),
            }],
            ..Self::default()
        })
    }

    fn on_own_clock(story: &Story, is_verbose: bool) -> Self {
        // In memory, a sync costs nothing.
        let place = Some(Path::new("/dev/shm")).filter(|dir| dir.is_dir());
        let place = place.map_or_else(std::env::temp_dir, Path::to_owned);
        let private = Permissions::from_mode(0o700);
        let scratch = tempfile::Builder::new().permissions(private).tempdir_in(place).unwrap();
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().start_paused(true).build().unwrap();
        tokio::task::LocalSet::new().block_on(&runtime, async {
            let mut play = Play::new(story, scratch.path().to_owned(), is_verbose);
            play.tell(story).await;
            play.processes.iter().for_each(|process| process.kill());
            let clusters = play.clusters.iter();
            Self {
                unasked: clusters.clone().map(|it| it.exposure.unasked).sum(),
                disruptions: clusters.map(|it| it.sim.disruptions().len()).sum(),
                under_health_check: checks::disruptions_under_health_check(&play.clusters[0].sim),
                deleted_pods: play.clusters[0].sim.audit().deleted_pods().len(),
                balancer_moves: checks::balancer_moves(&play.clusters[0].sim),
                notes: play.machines.iter().flat_map(|it| it.own_notes()).collect(),
                has_unwitnessed_word: play.has_unwitnessed_word,
                script: play.script,
                findings: play.findings,
                tally: play.tally,
            }
        })
    }

    fn has(&self, kind: &FindingKind) -> bool {
        self.findings.iter().any(|finding| finding.kind == *kind)
    }
}

fn setting_of(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is a number, not {text:?}")))
}

/// The shortest form of a story that still has this finding, as commands.
fn shrunk_script(story: Story, kind: &FindingKind, mut telling: Telling) -> String {
    let seed = story.seed;
    if setting_of("WINDLASS_SEARCH_SHRINK") != Some(0) {
        shrink::shrink(story, |candidate| {
            let told = Telling::of(candidate);
            let fails = told.has(kind);
            if fails {
                telling = told;
            }
            fails
        });
    }
    let mut text = format!("\n{kind:?}; repeat it with WINDLASS_SEED={seed}\n");
    for line in &telling.script {
        text.line(format!("  {line}"));
    }
    text
}

/// Goes on after a finding, and shrinks the first story of each kind.
#[test]
fn no_story_breaks_the_rule() {
    let limit = setting_of("WINDLASS_SEARCH_SECONDS").map(Duration::from_secs);
    let began = Instant::now();
    let mut first = BTreeMap::new();
    let mut unasked = 0;
    let mut stories = 0;
    let mut disruptions = 0;
    let mut tally = Tally::default();
    let sample = if soaking() { 40 } else { 10 };
    for seed in seeds(if limit.is_some() { 1 << 32 } else { sample }) {
        if limit.is_some_and(|limit| began.elapsed() > limit) {
            break;
        }
        let story = Story::of(seed);
        if story.journal_events() < setting_of("WINDLASS_SEARCH_JOURNALS").unwrap_or_default() {
            continue;
        }
        if setting_of("WINDLASS_SEARCH_ADVICE").is_some() && !story.has_follower() {
            continue;
        }
        if setting_of("WINDLASS_SEARCH_LANES").is_some() && !story.setting.has_lanes() {
            continue;
        }
        let telling = Telling::of(&story);
        stories += 1;
        disruptions += telling.disruptions;
        unasked += telling.unasked;
        tally.add(&telling.tally);
        if setting_of("WINDLASS_SEARCH_LOG").is_some() {
            println!("{story:?}\n{}", telling.script.join("\n"));
        }
        for Finding { kind, text } in &telling.findings {
            let workflow = story.setting.workflow.name;
            let took = began.elapsed().as_secs();
            println!("seed {seed}, story {stories}, {took} s, {workflow}: {kind:?}: {text}");
        }
        if let Some(finding) = telling.findings.first() {
            first.entry(finding.kind.clone()).or_insert((story, telling));
        }
    }
    println!(
        "searched {stories} stories with {disruptions} disruptions in {} s; {unasked} came unguarded",
        began.elapsed().as_secs()
    );
    println!("{tally}");
    let scripts =
        first.into_iter().map(|(kind, (story, telling))| shrunk_script(story, &kind, telling));
    let scripts: String = scripts.collect();
    assert!(scripts.is_empty(), "{scripts}");
}

#[test]
fn every_workflow_is_drawn() {
    let drawn = setting::WORKFLOWS.iter().map(|(_, workflow)| workflow.name);
    let parser = Procedure::augment_subcommands(clap::Command::new("windlass"));
    let all = parser.get_subcommands().map(clap::Command::get_name);
    assert_eq!(drawn.collect::<BTreeSet<_>>(), all.collect());
}
