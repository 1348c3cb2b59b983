//! A run follows its newest calendar.

use chrono::{DateTime, NaiveTime, TimeDelta, Utc};
use windlass_engine::Json;
use windlass_workflows::calendar::{CALENDAR_SIGNAL, CalendarChange};
use windlass_workflows::{Override, WINDOW_SIGNAL};

use super::*;

/// One long window on each of these days, counted from the start.
pub(super) fn nights(sim: &Sim, days: &[i64]) -> Value {
    let window = |day: &i64| {
        let date = midnight(sim, *day).date_naive();
        json!({"from": format!("{date}T00:00"), "until": format!("{date}T20:00")})
    };
    json!({"zone": "UTC", "once": days.iter().map(window).collect::<Vec<_>>()})
}

fn midnight(sim: &Sim, day: i64) -> DateTime<Utc> {
    let date = sim.clock().epoch().date_naive() + TimeDelta::days(day);
    date.and_time(NaiveTime::MIN).and_utc()
}

pub(crate) fn change_to(calendar: Value) -> Action {
    let change =
        CalendarChange { windows: serde_json::from_value(calendar).unwrap(), reason: None };
    Action::Signal { signal: CALENDAR_SIGNAL.to_owned(), payload: Json::of(&change).unwrap() }
}

pub(super) fn first_request(sim: &Sim) -> Option<DateTime<Utc>> {
    let writes = sim.audit().records();
    let mut requests =
        writes.iter().filter(|it| it.code < 300 && it.body.to_string().contains("desiredUpdate"));
    requests.next().map(|it| it.at)
}

#[tokio::test(start_paused = true)]
async fn less_time_applies_at_once() {
    let cluster = update(Scenario::default());
    let sim = &cluster.sim;
    drive(&cluster, json!({"windows": nights(sim, &[2, 3])}), &GATES, async {
        sim.clock().sleep(MINUTE * 60).await;
        send(&cluster, change_to(nights(sim, &[3]))).await;
    })
    .await;
    cluster.assert_completed();
    assert!(first_request(sim).unwrap() >= midnight(sim, 3));
}

#[tokio::test(start_paused = true)]
async fn more_time_waits_for_its_approval() {
    let cluster = update(Scenario::default());
    let sim = &cluster.sim;
    drive(&cluster, json!({"windows": nights(sim, &[3])}), &GATES, async {
        sim.clock().sleep(MINUTE * 60).await;
        send(&cluster, change_to(nights(sim, &[2, 3]))).await;
    })
    .await;
    cluster.assert_at_gate("calendar-1");
    assert_eq!(first_request(sim), None);

    cluster.approve("calendar-1").await.unwrap();
    cluster.assert_completed();
    let requested = first_request(sim).unwrap();
    assert!((midnight(sim, 2)..midnight(sim, 3)).contains(&requested));
}

#[tokio::test(start_paused = true)]
async fn an_override_that_waited_behind_a_gate_does_not_beat_a_newer_calendar() {
    let cluster = update(Scenario::default());
    let sim = &cluster.sim;
    let mut own = nights(sim, &[3, 5]);
    own["blackouts"] = json!([{"day": "2030-01-01"}]);
    drive(&cluster, json!({"windows": own}), &GATES, async {
        sim.clock().sleep(MINUTE * 60).await;
        send(&cluster, change_to(nights(sim, &[2, 3, 5]))).await;
    })
    .await;
    let question = cluster.gate_text("calendar-1");
    assert!(question.contains("lifts or shortens these blackouts: 2030-01-01"), "{question}");

    let now = Override {
        step: "update the control plane to 4.17.11".to_owned(),
        reason: "a test".to_owned(),
        given_at: Some(sim.clock().now().into()),
        calendar_changes: 1,
    };
    let signal = WINDOW_SIGNAL.to_owned();
    let payload = Json::of(&now).unwrap();
    send(&cluster, Action::Signal { signal, payload }).await;
    send(&cluster, change_to(nights(sim, &[5]))).await;
    cluster.resume(None).await.unwrap();
    cluster.assert_completed();
    assert!(first_request(sim).unwrap() >= midnight(sim, 5));
}
