//! An [`Activity`] without its type, so that little code is compiled for each one.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde::Serialize;

use super::{
    ActivityEntry, ActivityFn, RenewFn, check_output, context, record_outcome_check, record_result,
};
use crate::activity::{Activity, ActivityContext, ActivityError, OutcomeCheck, Progress};
use crate::json::Json;

type Answer<'a, T> = BoxFuture<'a, Result<T, ActivityError>>;
type Boxed<W> = Box<dyn AnyActivity<W>>;
type Read<W> = fn(&Json) -> serde_json::Result<Boxed<W>>;

/// The methods of [`Activity`], with results as they are recorded.
trait AnyActivity<W>: Send + Sync {
    fn run(self: Box<Self>, cx: ActivityContext<W>) -> Answer<'static, Json>;
    fn check_outcome(&self, cx: ActivityContext<W>) -> Answer<'_, OutcomeCheck<Json>>;
    fn check_undone(&self, cx: ActivityContext<W>) -> Answer<'_, Option<String>>;
    fn is_covered(&self, cx: ActivityContext<W>) -> Answer<'_, bool>;
    fn may_back_off(&self, cx: ActivityContext<W>) -> Answer<'_, bool>;
    fn await_undone(&self, cx: ActivityContext<W>) -> BoxFuture<'_, ()>;
    fn renew(&self, cx: ActivityContext<W>, in_flight: Vec<Progress>) -> BoxFuture<'_, ()>;
    fn requests(&self) -> Vec<String>;
}

impl<A: Activity> AnyActivity<A::World> for A {
    fn run(self: Box<Self>, cx: ActivityContext<A::World>) -> Answer<'static, Json> {
        recording_result(Box::pin(Activity::run(*self, cx)))
    }

    fn check_outcome(&self, cx: ActivityContext<A::World>) -> Answer<'_, OutcomeCheck<Json>> {
        recording_check(Box::pin(Activity::check_outcome(self, cx)))
    }

    fn check_undone(&self, cx: ActivityContext<A::World>) -> Answer<'_, Option<String>> {
        Box::pin(Activity::check_undone(self, cx))
    }

    fn is_covered(&self, cx: ActivityContext<A::World>) -> Answer<'_, bool> {
        Box::pin(Activity::is_covered(self, cx))
    }

    fn may_back_off(&self, cx: ActivityContext<A::World>) -> Answer<'_, bool> {
        Box::pin(Activity::may_back_off(self, cx))
    }

    fn await_undone(&self, cx: ActivityContext<A::World>) -> BoxFuture<'_, ()> {
        Box::pin(Activity::await_undone(self, cx))
    }

    fn renew(&self, cx: ActivityContext<A::World>, in_flight: Vec<Progress>) -> BoxFuture<'_, ()> {
        Box::pin(Activity::renew(self, cx, in_flight))
    }

    fn requests(&self) -> Vec<String> {
        Activity::requests(self)
    }
}

fn recording_result<O: Serialize + 'static>(attempt: Answer<'_, O>) -> Answer<'_, Json> {
    Box::pin(async move { record_result(&attempt.await?) })
}

fn recording_check<O: Serialize + 'static>(
    check: Answer<'_, OutcomeCheck<O>>,
) -> Answer<'_, OutcomeCheck<Json>> {
    Box::pin(async move { record_outcome_check(check.await?) })
}

/// What a registry needs to know of an activity's type.
pub(super) struct Description<W> {
    read: Read<W>,
    renewed_every: Option<Duration>,
    assumed: fn(&Json) -> serde_json::Result<Option<Json>>,
    check_output: fn(&Json) -> serde_json::Result<Json>,
}

impl<W> Description<W> {
    pub(super) fn of<A: Activity<World = W>>() -> Self {
        Self {
            read: read::<A>,
            renewed_every: A::RENEWED_EVERY,
            assumed: assumed::<A>,
            check_output: check_output::<A::Output>,
        }
    }
}

fn read<A: Activity>(input: &Json) -> serde_json::Result<Boxed<A::World>> {
    Ok(Box::new(input.to::<A>()?))
}

fn assumed<A: Activity>(input: &Json) -> serde_json::Result<Option<Json>> {
    match input.to::<A>()?.assumed() {
        Some(output) => Ok(Some(Json::of(&output)?)),
        None => Ok(None),
    }
}

pub(super) fn entry<W: Send + Sync + 'static>(
    description: &Description<W>,
    world: &Arc<W>,
) -> ActivityEntry {
    let read = description.read;
    ActivityEntry {
        // No code of the activity runs before the future is polled.
        run: bind(read, world, |activity, cx| Box::pin(async move { activity.run(cx).await })),
        outcome_check: bind(read, world, |activity, cx| {
            Box::pin(async move { activity.check_outcome(cx).await })
        }),
        check_undone: bind(read, world, |activity, cx| {
            Box::pin(async move { activity.check_undone(cx).await })
        }),
        is_covered: bind(read, world, |activity, cx| {
            Box::pin(async move { activity.is_covered(cx).await })
        }),
        may_back_off: bind(read, world, |activity, cx| {
            Box::pin(async move { activity.may_back_off(cx).await })
        }),
        await_undone: bind(read, world, |activity, cx| {
            Box::pin(async move {
                activity.await_undone(cx).await;
                Ok(())
            })
        }),
        renew: description.renewed_every.map(|every| (every, bind_renewal(read, world.clone()))),
        requests: Arc::new(move |input| read(input).map_or_default(|activity| activity.requests())),
        assumed: description.assumed,
        check_output: description.check_output,
    }
}

fn bind<W: Send + Sync + 'static, T: 'static>(
    read: Read<W>,
    world: &Arc<W>,
    method: fn(Boxed<W>, ActivityContext<W>) -> Answer<'static, T>,
) -> ActivityFn<T> {
    let world = world.clone();
    Arc::new(move |input, setting| Ok(method(read(input)?, context(&world, setting))))
}

fn bind_renewal<W: Send + Sync + 'static>(read: Read<W>, world: Arc<W>) -> RenewFn {
    Arc::new(move |input, setting, in_flight| {
        let activity = read(input)?;
        let cx = context(&world, setting);
        Ok(Box::pin(async move {
            activity.renew(cx, in_flight).await;
            Ok(())
        }))
    })
}
