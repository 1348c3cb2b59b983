//! Kill it while it sleeps, and run it again: it says goodbye, and no second hello.

use std::{sync::Arc, time::Duration};

use windlass_engine::{
    Effect, Engine, Registry, StepDef, WorkflowContext, WorkflowDef, WorkflowResult,
};

const GREET: WorkflowDef<String, usize> = WorkflowDef::new("greet", 1);
const SAY: StepDef<String, usize> = StepDef::new("say", Effect::Declare);

/// A workflow decides. It awaits only its context.
async fn greet(ctx: WorkflowContext, name: String) -> WorkflowResult<usize> {
    let hello = ctx.call(&SAY, format!("hello {name}")).await?;
    ctx.sleep(Duration::from_secs(8)).await?;
    Ok(hello + ctx.call(&SAY, "goodbye".to_owned()).await?)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let registry = Registry::new().define(&GREET, greet);
    // A step acts. Pass your clients and pools in place of `()`.
    let registry = registry.step(&SAY, &Arc::new(()), async |_, text| {
        println!("{text}");
        Ok(text.len())
    });
    let engine = Engine::open("hello.journal", registry).await?;
    // The same key is the same run, also after a restart.
    let run = engine.start(&GREET, "customer-7", "world".into()).await?;
    println!("{} characters", run.result().await?);
    Ok(())
}
