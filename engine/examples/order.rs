//! A shop that reserves, charges, waits for approval and ships, and undoes what it did if any of
//! that fails.
//!
//! Its bank is busy, loses replies and does not drop repeats. Kill the shop as often as you like:
//! `shop/bank` has each charge once.
//!
//! ```text
//! cargo run -p windlass-engine --example order             # places ten orders, and waits for them
//! cargo run -p windlass-engine --example order approve     # in another terminal: approves those that wait
//! ```

use std::error::Error;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_engine::{
    ActivityContext, ActivityError, Client, Effect, Engine, EngineError, Filter, Gate, OrFail as _,
    OutcomeCheck, Registry, RetryPolicy, StepDef, WorkflowContext, WorkflowDef, WorkflowError,
    WorkflowResult,
};

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Order {
    id: u32,
    cents: i64,
}

const ORDER: WorkflowDef<Order, String> = WorkflowDef::new("order", 1);
const RESERVE: StepDef<u32, ()> = StepDef::new("reserve", Effect::Declare);
const RELEASE: StepDef<u32, ()> = StepDef::new("release", Effect::Declare);
/// A negative amount is a refund.
const BOOK: StepDef<Order, ()> = StepDef::new("book", Effect::Once);
const SHIP: StepDef<u32, String> = StepDef::new("ship", Effect::Declare);

const RETRY: RetryPolicy = RetryPolicy {
    initial: Duration::from_millis(50),
    factor: 2.0,
    longest: Duration::from_secs(1),
    attempts: 5,
};

/// The bank books within this time, or never.
const SETTLE: Duration = Duration::from_millis(100);

async fn order(ctx: WorkflowContext, order: Order) -> WorkflowResult<String> {
    let book = |cents| ctx.call(&BOOK, Order { cents, ..order }).retry(RETRY).settle(SETTLE);
    let mut is_charged = false;
    let shipped = async {
        ctx.call(&RESERVE, order.id).fail_when_exhausted().await?;
        book(order.cents).fail_when_exhausted().await?;
        is_charged = true;
        let approval = ctx.gate(Gate::new("ship", format!("Ship order {}?", order.id)));
        ctx.timeout(Duration::from_secs(3600), approval)
            .await?
            .ok_or(WorkflowError::Failed("not approved in time".to_owned()))?;
        ctx.call(&SHIP, order.id).retry(RETRY).fail_when_exhausted().await
    }
    .await;
    if shipped.is_err() {
        if is_charged {
            despite_cancel(|| book(-order.cents)).await?;
        }
        despite_cancel(|| ctx.call(&RELEASE, order.id)).await?;
    }
    shipped
}

/// A run is cancelled at most once, and that must not stop its rollback.
async fn despite_cancel<F: Future<Output = WorkflowResult<()>>>(
    undo: impl Fn() -> F,
) -> WorkflowResult<()> {
    match undo().await {
        Err(WorkflowError::Cancelled) => undo().await,
        done => done,
    }
}

/// The outside world, as files in a directory.
struct World(PathBuf);

impl World {
    fn set_stock(&self, order: u32, state: &str) -> Result<(), ActivityError> {
        std::fs::write(self.0.join(format!("stock-{order}")), state).transient("disk")
    }

    fn ledger(&self) -> io::Result<std::fs::File> {
        std::fs::File::options().create(true).append(true).read(true).open(self.0.join("bank"))
    }
}

async fn book(cx: ActivityContext<World>, Order { id, cents }: Order) -> Result<(), ActivityError> {
    let mood = (id + cx.attempt().number) % 3;
    let way = Duration::from_millis(u64::from(id) * 10);
    if mood == 0 && cx.attempt().number <= 3 {
        return Err(ActivityError::transient("busy", "the bank is busy"));
    }
    cx.sleep(way).await;
    let line = format!("order-{id} {cents} {}\n", cx.idempotency_key());
    cx.world().ledger().transient("bank-down")?.write_all(line.as_bytes()).unknown("no-reply")?;
    cx.sleep(way).await;
    if mood == 1 {
        Err(ActivityError::unknown("no-reply", "the bank's reply was lost"))
    } else {
        Ok(())
    }
}

fn was_booked(cx: &ActivityContext<World>) -> Result<OutcomeCheck<()>, ActivityError> {
    let ledger = cx.world().ledger().and_then(io::read_to_string).transient("bank-down")?;
    Ok(match ledger.lines().find(|line| line.ends_with(&cx.idempotency_key())) {
        Some(line) => OutcomeCheck::Happened { output: (), evidence: line.to_owned() },
        None => OutcomeCheck::DidNotHappen("not in the ledger".to_owned()),
    })
}

fn registry(world: &Arc<World>) -> Registry {
    Registry::new()
        .define(&ORDER, order)
        .step(&RESERVE, world, async |cx, id| match id {
            7 => Err(ActivityError::permanent("sold-out", "sold out")),
            _ => cx.world().set_stock(id, "reserved"),
        })
        .step(&RELEASE, world, async |cx, id| cx.world().set_stock(id, "free"))
        .step(&BOOK, world, book)
        .outcome_check(&BOOK, world, async |cx, _| was_booked(&cx))
        .step(&SHIP, world, async |cx, id| match id {
            9 => Err(ActivityError::transient("no-carrier", "no carrier goes there")),
            _ => cx.world().set_stock(id, "shipped").map(|()| format!("parcel-{id}")),
        })
}

/// Places the orders that are not placed yet, and prints how each ends.
pub async fn shop(dir: &Path) -> Result<(), EngineError> {
    let engine =
        Engine::open(dir.join("journal"), registry(&Arc::new(World(dir.to_owned())))).await?;
    let mut runs = Vec::new();
    for id in 1..=10 {
        runs.push((
            id,
            engine.start(&ORDER, &format!("order-{id}"), Order { id, cents: 1000 }).await?,
        ));
    }
    println!("waiting for approvals: run this with the argument `approve`");
    for (id, run) in runs {
        println!("order-{id}: {}", run.result().await.unwrap_or_else(|error| error.to_string()));
    }
    engine.shutdown().await.map(drop)
}

/// Approves the orders that wait, whether the shop runs or not.
pub async fn approve(dir: &Path) -> Result<(), EngineError> {
    let client = Client::open(dir.join("journal")).await?;
    for order in client.search(Filter::new().open()).await? {
        for gate in &order.gates {
            client.run(order.id).approve(gate, "the desk").await?;
        }
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    match std::env::args().nth(1).as_deref() {
        None => Ok(shop(Path::new("shop")).await?),
        Some("approve") => Ok(approve(Path::new("shop")).await?),
        Some(_) => Err("usage: order [approve]".into()),
    }
}
