//! A story, and how a seed makes one.

use windlass_sim::Rng;

use super::draw::{pick, weighted};
use super::setting::{DELETE_OTHER_PODS, DELETE_PODS, GUARD, Hook, Launch, NO_GUARD, Setting};
use super::setting_of;

#[derive(Clone, Debug)]
pub(super) struct Story {
    pub(super) seed: u64,
    pub(super) setting: Setting,
    pub(super) events: Vec<(Cue, Deed)>,
}

/// What an event waits for, counted from the event before it. Meanwhile the person looks after the
/// run, except in `Unattended`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cue {
    Unattended {
        seconds: u32,
    },
    Later {
        minutes: u32,
    },
    /// The nth write has taken effect, and its reply is on the way.
    Write(u32),
    /// The nth gate is open.
    Gate(u32),
    /// The person has just approved the nth gate.
    Approval(u32),
    WaitForWindow,
    /// A round has just chosen a node, or a pool that was paused has just been opened.
    OpenPool,
    /// The drain of the node that neighbours pick on has begun.
    Drain,
    /// A guest has been told to shut down.
    VmStops,
    /// Shortly before a window closes.
    Close,
    End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deed {
    /// For the cluster with this number, where a command names one.
    Say(Verb, usize),
    /// The same command in two terminals at once.
    SayTwice(Verb, usize),
    Machine(Mishap),
    Neighbour(Meddling, usize),
    Colleague(Objection, usize),
    Follow(Visit, usize),
}

/// The first person reads `status` and `explain`, and types what they offer until the run goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Visit {
    pub(super) seat: Seat,
    /// First she tries the offer with this number, whatever it does.
    pub(super) whim: Option<u8>,
    /// About the fleet, if there is one, and not about a cluster's run.
    pub(super) asks_fleet: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seat {
    Desk,
    /// It has no journal, or an old one.
    OtherLaptop,
}

/// What the second person does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Objection {
    /// Without minutes, it lasts until it is lifted.
    Freeze {
        tool: Tool,
        minutes: Option<u32>,
    },
    Lift,
    Pause(Terminal),
    Cancel(Terminal),
    /// Pauses the workers' pool by hand.
    PausePool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tool {
    Command,
    Oc,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Terminal {
    /// It has no journal.
    Bastion,
    /// The one at which the first person does not sit, with her login. After an adoption it has the
    /// old journal.
    OtherLaptop,
    /// The same, where he types the name of the cluster. That journal has an older run of it.
    OtherLaptopByName,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    /// The open gate, or else the last one of the plan, with `--ahead`.
    Approve,
    /// The approval of the plan's last gate.
    Withdraw,
    Reject,
    Pause,
    Unpause,
    Cancel,
    Resume,
    /// `resume --now`.
    Now,
    RetryStep,
    PauseFleet,
    CancelFleet,
    SkipCluster,
    RetryCluster,
    /// Adds a blackout for the day of the next window.
    Blackout,
    /// The same with `reschedule`, for a run without a file.
    Reschedule,
    /// Starts the work again, knowing what was stopped.
    StartAgain,
    /// The same on the other laptop, to which she moves.
    StartElsewhere,
    /// A pipeline repeats `apply --yes`.
    Timer,
    TimerElsewhere,
    ResumeElsewhere,
    Adopt,
    Prune,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mishap {
    Kill,
    Interrupt,
    Restart,
    Sleep {
        minutes: u32,
    },
    WrongClock {
        minutes_ahead: i32,
    },
    /// The machine is gone with its journal, and the other one takes over.
    Loss,
    Backup,
    Restore,
    /// The backup is restored on the other machine, and resumed there. It is never drawn.
    RestoreElsewhere,
    LostReplica,
    /// The replicas that the clusters have now take no more writes. It is never drawn.
    StuckReplica,
    /// Breaks the runner on purpose, and so is never drawn.
    BlindToStops,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meddling {
    /// Unpauses the pools. With `everything`, it also writes the old health checks back.
    Reconcile {
        every_millis: u32,
        times: u32,
        everything: bool,
    },
    NewMachineConfig,
    /// A worker joins the pool `gpu`, which is created if it is missing.
    NodeJoinsPool,
    /// That pool loses its nodes, and is deleted.
    PoolGoes,
    MachineDeleted,
    Trouble(Trouble, u32),
}

/// It lasts for some minutes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trouble {
    NewPdb,
    NodeStuck,
    /// So many workers lose their power five minutes after their update.
    NodesDie(usize),
    OperatorDegraded,
    UpdateRefused,
    HooksFail,
    HooksHang,
    ApiAway,
}

impl Story {
    /// A few scenes, each a cue and some deeds in quick succession.
    pub(super) fn of(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let mut setting = Setting::draw(&mut rng);
        let mut events = Vec::new();
        for _ in 0..rng.range(1..5) {
            let mut cue = draw_cue(&mut rng, &setting);
            for _ in 0..rng.range(1..5) {
                let last = events.last().map(|(_, deed)| *deed);
                events.push((cue, draw_deed(&mut rng, &setting, cue, last)));
                let seconds = pick(&mut rng, &[0, 0, 1, 20, 300, 1800]);
                cue = Cue::Unattended { seconds };
            }
        }
        let is_guarded = setting_of("WINDLASS_SEARCH_GUARD").map_or(rng.chance(0.7), |it| it != 0);
        let has_default = setting_of("WINDLASS_SEARCH_GUARD").is_none() && rng.chance(0.2);
        if setting.is_update() && !has_default {
            setting.options.push(if is_guarded { GUARD } else { NO_GUARD });
        }
        add_objections(&mut rng, &setting, &mut events);
        let mut story = Self { seed, setting, events };
        match seed % 6 {
            1 if story.setting.is_update() => story.add_blocked_drain(&mut rng),
            // An approval is in the journal, and so is its withdrawal.
            2 | 5 if story.journal_events() == 0 => story.add_withdrawal(&mut rng),
            3 if story.journal_events() == 0 && !story.setting.is_fleet() => {
                story.add_older_run(&mut rng);
            }
            _ => {}
        }
        if seed % 4 >= 2 {
            story.add_follower(&mut rng);
        }
        if seed % 6 == 4 && story.setting.is_update() {
            story.add_dying_nodes(&mut rng);
        }
        story.setting.draw_lanes(&rng);
        story
    }

    /// She looks soon after some of the events, and often finds the runner dead.
    fn add_follower(&mut self, rng: &mut Rng) {
        for _ in 0..rng.range(2..5) {
            let visit = Visit {
                seat: pick(rng, &[Seat::Desk, Seat::OtherLaptop]),
                whim: rng.chance(0.5).then(|| rng.bytes::<1>()[0]),
                asks_fleet: rng.chance(0.4),
            };
            let cluster = pick(rng, &[0, self.setting.clusters() - 1]);
            let seconds = pick(rng, &[0, 20, 300, 300, 1800]);
            let mut scene = vec![(Cue::Unattended { seconds }, Deed::Follow(visit, cluster))];
            if rng.chance(0.25) {
                let at_once = Cue::Unattended { seconds: 0 };
                scene.insert(0, (at_once, Deed::Machine(Mishap::Kill)));
            }
            let places: Vec<usize> = (1..=self.events.len()).collect();
            let place = pick(rng, &places);
            self.events.splice(place..place, scene);
        }
    }

    pub(super) fn has_follower(&self) -> bool {
        self.events.iter().any(|(_, deed)| matches!(deed, Deed::Follow(..)))
    }

    /// The story plays with a second run. From the laptop that has the first, that run is stopped by
    /// its cluster's name.
    fn add_older_run(&mut self, rng: &mut Rng) {
        let cue = draw_cue(rng, &self.setting);
        let terminal = Terminal::OtherLaptopByName;
        if rng.chance(0.5) {
            let pause = Deed::Colleague(Objection::Pause(terminal), 0);
            self.events.insert(0, (cue, pause));
        } else {
            let cancel = Deed::Colleague(Objection::Cancel(terminal), 0);
            self.events.push((cue, cancel));
        }
        self.events.splice(0..0, older_run(rng.chance(0.5)));
    }

    /// A PDB holds a drain, and the first scene plays while its pod may soon be deleted.
    fn add_blocked_drain(&mut self, rng: &mut Rng) {
        let option = weighted(rng, &[(4, DELETE_PODS), (1, DELETE_OTHER_PODS)]);
        self.setting.options.push(option);
        self.events[0].0 = Cue::Drain;
        let pdb = Deed::Neighbour(Meddling::Trouble(Trouble::NewPdb, 600), 0);
        self.events.insert(0, (Cue::Write(1), pdb));
    }

    /// The longest outage outlasts the health check's timeout.
    fn add_dying_nodes(&mut self, rng: &mut Rng) {
        let trouble = Trouble::NodesDie(pick(rng, &[1, 2, 3]));
        let meddling = Meddling::Trouble(trouble, pick(rng, &[30, 200, 900]));
        let at_once = Cue::Unattended { seconds: 0 };
        self.events.insert(0, (at_once, Deed::Neighbour(meddling, 0)));
    }

    fn add_withdrawal(&mut self, rng: &mut Rng) {
        let any = draw_cue(rng, &self.setting);
        let cue = pick(rng, &[Cue::Write(1), Cue::Later { minutes: 10 }, Cue::Close, any]);
        let scene = [
            (Cue::Unattended { seconds: 1 }, Deed::Say(Verb::Approve, 0)),
            (cue, Deed::Say(Verb::Withdraw, 0)),
        ];
        self.events.splice(0..0, scene);
    }

    /// How many of its events bring in another journal, or take a copy away.
    pub(super) fn journal_events(&self) -> u64 {
        let counts = |deed: &Deed| match deed {
            Deed::Say(verb, _) | Deed::SayTwice(verb, _) => matches!(
                verb,
                Verb::Adopt
                    | Verb::StartElsewhere
                    | Verb::TimerElsewhere
                    | Verb::ResumeElsewhere
                    | Verb::Prune
            ),
            Deed::Machine(mishap) => {
                matches!(mishap, Mishap::Loss | Mishap::Restore | Mishap::LostReplica)
            }
            Deed::Neighbour(..) | Deed::Colleague(..) | Deed::Follow(..) => false,
        };
        self.events.iter().filter(|(_, deed)| counts(deed)).count() as u64
    }
}

/// A first run is cancelled, and the work starts again on the second laptop. The first laptop keeps
/// the ended run, or its old copy if it was handed over before.
pub(super) fn older_run(is_handed_over: bool) -> Vec<(Cue, Deed)> {
    let soon = |verb| (Cue::Unattended { seconds: 1 }, Deed::Say(verb, 0));
    let next = |verb| (Cue::End, Deed::Say(verb, 0));
    if is_handed_over {
        vec![soon(Verb::Adopt), soon(Verb::Cancel), next(Verb::StartAgain)]
    } else {
        vec![soon(Verb::Cancel), next(Verb::StartElsewhere)]
    }
}

/// Scenes in which a no is followed by what could lose or overrule it.
fn add_objections(rng: &mut Rng, setting: &Setting, events: &mut Vec<(Cue, Deed)>) {
    for _ in 0..pick(rng, &[0, 0, 1, 1, 2]) {
        let cluster = pick(rng, &[0, setting.clusters() - 1]);
        let say = |verb| Deed::Say(verb, cluster);
        let no = if rng.chance(0.1) {
            say(Verb::Reschedule)
        } else {
            Deed::Colleague(draw_objection(rng), cluster)
        };
        let cue = if no == Deed::Colleague(Objection::PausePool, cluster) {
            pick(rng, &[Cue::WaitForWindow, Cue::Unattended { seconds: 0 }])
        } else {
            draw_cue(rng, setting)
        };
        let mut scene = vec![(cue, no)];
        for _ in 0..rng.range(0..3) {
            let seconds = pick(rng, &[0, 1, 20, 300, 1800]);
            let cue = Cue::Unattended { seconds };
            let mishaps = [Mishap::Restart, Mishap::Loss, Mishap::Restore];
            let verbs = [Verb::Timer, Verb::Adopt, Verb::Now, Verb::Unpause];
            let repeats = [Verb::StartAgain, Verb::Timer, Verb::TimerElsewhere];
            match rng.range(0..10) {
                0..3 => scene.push((cue, Deed::Machine(pick(rng, &mishaps)))),
                3..6 => scene.push((cue, say(pick(rng, &verbs)))),
                6 => scene.push((cue, Deed::Colleague(Objection::Lift, cluster))),
                7 => scene.push((Cue::End, say(pick(rng, &repeats)))),
                _ => scene.extend([(cue, say(Verb::Cancel)), (Cue::End, say(Verb::StartAgain))]),
            }
        }
        if fits(no, setting) {
            scene.retain(|(_, deed)| fits(*deed, setting));
            let places: Vec<usize> = (0..=events.len()).collect();
            let anywhere = pick(rng, &places);
            let place = pick(rng, &[0, anywhere]);
            events.splice(place..place, scene);
        }
    }
}

fn draw_objection(rng: &mut Rng) -> Objection {
    let freeze = Objection::Freeze {
        tool: pick(rng, &[Tool::Command, Tool::Oc]),
        minutes: pick(rng, &[None, None, Some(20), Some(300)]),
    };
    let terminal = weighted(rng, &[(2, Terminal::Bastion), (1, Terminal::OtherLaptop)]);
    let objections = [
        (5, freeze),
        (2, Objection::Pause(terminal)),
        (2, Objection::Cancel(terminal)),
        (1, Objection::PausePool),
    ];
    weighted(rng, &objections)
}

fn draw_cue(rng: &mut Rng, setting: &Setting) -> Cue {
    let windows = u64::from(setting.windows.is_some());
    let updates = u64::from(setting.is_update());
    // An update has few gates and long waits; the other workflows consist of gates.
    let gates = if setting.approves_all { 0 } else { 6 - 4 * updates };
    let cues = [
        (2, Cue::Unattended { seconds: pick(rng, &[0, 60, 4 * 3600]) }),
        (2, Cue::Later { minutes: pick(rng, &[2, 10, 30, 90]) }),
        (4, Cue::Write(pick(rng, &[1, 1, 2, 3, 4, 6, 9, 14]))),
        (gates, Cue::Gate(pick(rng, &[1, 1, 2, 3]))),
        (2 * gates, Cue::Approval(pick(rng, &[1, 2, 2, 3]))),
        (4 * windows, Cue::WaitForWindow),
        (4 * updates, Cue::OpenPool),
        (windows, Cue::Close),
        (1, Cue::End),
    ];
    weighted(rng, &cues)
}

/// Any deed can follow any other, but trouble comes in pairs: a yes is regretted, a stop is tried
/// by all that could overrule it, and a machine that is away is replaced.
fn draw_deed(rng: &mut Rng, setting: &Setting, cue: Cue, last: Option<Deed>) -> Deed {
    let cluster = pick(rng, &[0, setting.clusters() - 1]);
    let verbs = |all: &[Verb]| all.iter().map(|it| Deed::Say(*it, cluster)).collect::<Vec<_>>();
    let stops = [
        Verb::Cancel,
        Verb::Cancel,
        Verb::Pause,
        Verb::CancelFleet,
        Verb::SkipCluster,
        Verb::Blackout,
    ];
    // What breaks while a run waits is met by its next hook, and may outlast the window.
    let broken_hooks = [Trouble::HooksFail, Trouble::HooksHang]
        .map(|trouble| Deed::Neighbour(Meddling::Trouble(trouble, 300), cluster));
    let likely = match (cue, last) {
        (Cue::Approval(_) | Cue::WaitForWindow, _) => [&verbs(&stops), &broken_hooks[..]].concat(),
        (Cue::Unattended { .. }, Some(Deed::Say(Verb::Approve | Verb::Now, _))) => verbs(&stops),
        (Cue::Gate(_), _) => verbs(&[Verb::Approve, Verb::Reject]),
        (Cue::Write(_), _) => vec![
            Deed::Machine(Mishap::Kill),
            Deed::Neighbour(draw_meddling(rng), cluster),
            Deed::Neighbour(Meddling::NodeJoinsPool, cluster),
            pick(rng, &broken_hooks),
        ],
        (Cue::OpenPool, _) => {
            vec![
                Deed::Machine(Mishap::Kill),
                Deed::Machine(Mishap::Sleep { minutes: 120 }),
                Deed::Machine(Mishap::Loss),
            ]
        }
        (_, Some(Deed::Machine(Mishap::Kill | Mishap::Sleep { .. }))) => {
            verbs(&[Verb::Adopt, Verb::Adopt, Verb::Cancel, Verb::Pause])
        }
        (
            _,
            Some(Deed::Say(Verb::Cancel | Verb::CancelFleet | Verb::Reject | Verb::SkipCluster, _)),
        ) => {
            let mut deeds = verbs(&[Verb::Timer, Verb::TimerElsewhere, Verb::Prune, Verb::Prune]);
            deeds.extend([Mishap::Restore, Mishap::Loss].map(Deed::Machine));
            deeds
        }
        (_, Some(Deed::Say(Verb::Prune, _) | Deed::Machine(Mishap::Restore))) => {
            verbs(&[Verb::Timer])
        }
        _ => Vec::new(),
    };
    let likely: Vec<Deed> = likely.into_iter().filter(|it| fits(*it, setting)).collect();
    if !likely.is_empty() && rng.chance(0.6) {
        return pick(rng, &likely);
    }
    loop {
        let deed = match rng.range(0..20) {
            0..7 => Deed::Say(draw_verb(rng), cluster),
            7 => Deed::SayTwice(draw_verb(rng), cluster),
            8..13 => Deed::Machine(draw_mishap(rng)),
            _ => Deed::Neighbour(draw_meddling(rng), cluster),
        };
        if fits(deed, setting) {
            return deed;
        }
    }
}

fn draw_verb(rng: &mut Rng) -> Verb {
    let verbs = [
        (2, Verb::Approve),
        (1, Verb::Reject),
        (3, Verb::Pause),
        (1, Verb::Unpause),
        (3, Verb::Cancel),
        (2, Verb::Resume),
        (2, Verb::Now),
        (1, Verb::RetryStep),
        (2, Verb::PauseFleet),
        (2, Verb::CancelFleet),
        (4, Verb::SkipCluster),
        (2, Verb::RetryCluster),
        (3, Verb::Blackout),
        (2, Verb::StartAgain),
        (2, Verb::Timer),
        (1, Verb::TimerElsewhere),
        (1, Verb::ResumeElsewhere),
        (2, Verb::Adopt),
        (1, Verb::Prune),
    ];
    weighted(rng, &verbs)
}

fn draw_mishap(rng: &mut Rng) -> Mishap {
    let minutes = pick(rng, &[2, 40, 300]);
    let minutes_ahead = pick(rng, &[-200, -70, 4, 70, 200, 1200]);
    let mishaps = [
        (3, Mishap::Kill),
        (2, Mishap::Interrupt),
        (2, Mishap::Restart),
        (2, Mishap::Sleep { minutes }),
        (3, Mishap::WrongClock { minutes_ahead }),
        (1, Mishap::Loss),
        (1, Mishap::Backup),
        (1, Mishap::Restore),
        (1, Mishap::LostReplica),
    ];
    weighted(rng, &mishaps)
}

fn draw_meddling(rng: &mut Rng) -> Meddling {
    let minutes = pick(rng, &[3, 30, 200, 300]);
    let trouble = |trouble| Meddling::Trouble(trouble, minutes);
    let reconcile = Meddling::Reconcile {
        every_millis: pick(rng, &[500, 3000, 20_000, 180_000]),
        times: pick(rng, &[1, 2, 20]),
        everything: rng.chance(0.5),
    };
    let meddlings = [
        (4, reconcile),
        (2, Meddling::NewMachineConfig),
        (4, Meddling::NodeJoinsPool),
        (1, Meddling::PoolGoes),
        (1, Meddling::MachineDeleted),
        (2, trouble(Trouble::NewPdb)),
        (1, trouble(Trouble::NodeStuck)),
        (1, trouble(Trouble::OperatorDegraded)),
        (2, trouble(Trouble::UpdateRefused)),
        (4, trouble(Trouble::HooksFail)),
        (2, trouble(Trouble::HooksHang)),
        (1, trouble(Trouble::ApiAway)),
    ];
    weighted(rng, &meddlings)
}

/// Whether the setting has what a deed needs.
pub(super) fn fits(deed: Deed, setting: &Setting) -> bool {
    match deed {
        Deed::Say(verb, cluster) | Deed::SayTwice(verb, cluster) => {
            cluster < setting.clusters() && fits_verb(verb, setting)
        }
        Deed::Machine(mishap) => mishap != Mishap::Loss || !setting.is_fleet(),
        Deed::Follow(_, cluster) => cluster < setting.clusters(),
        Deed::Neighbour(_, cluster) | Deed::Colleague(_, cluster)
            if cluster >= setting.clusters() =>
        {
            false
        }
        Deed::Neighbour(Meddling::Trouble(Trouble::HooksFail | Trouble::HooksHang, _), _) => {
            setting.hooks.iter().any(|hook| *hook != Hook::Balancer)
        }
        Deed::Neighbour(Meddling::Trouble(Trouble::ApiAway, _), _) => true,
        Deed::Neighbour(..) => setting.is_update(),
        Deed::Colleague(objection, _) => objection != Objection::PausePool || setting.is_update(),
    }
}

fn fits_verb(verb: Verb, setting: &Setting) -> bool {
    let has_file = setting.launch != Launch::Start;
    match verb {
        Verb::PauseFleet | Verb::CancelFleet | Verb::SkipCluster | Verb::RetryCluster => {
            setting.is_fleet()
        }
        Verb::Timer | Verb::TimerElsewhere => has_file,
        Verb::Blackout => has_file && setting.windows.is_some(),
        Verb::Reschedule => !has_file && setting.windows.is_some(),
        Verb::Now => setting.windows.is_some(),
        Verb::Adopt | Verb::StartElsewhere => !setting.is_fleet(),
        Verb::Approve
        | Verb::Withdraw
        | Verb::Reject
        | Verb::Pause
        | Verb::Unpause
        | Verb::Cancel
        | Verb::Resume
        | Verb::RetryStep
        | Verb::StartAgain
        | Verb::ResumeElsewhere
        | Verb::Prune => true,
    }
}
