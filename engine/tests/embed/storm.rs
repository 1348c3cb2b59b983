//! The examples: the shop survives repeated kills, and hello matches the front page.

#[path = "../../examples/order.rs"]
#[expect(dead_code, reason = "its main is not called")]
mod order;

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Set in the child process that acts as the shop.
const SHOP: &str = "WINDLASS_TEST_SHOP";

fn open_shop(dir: &Path) -> Child {
    let mut command = Command::new(std::env::current_exe().expect("this test"));
    command
        .args(["every_card_is_charged_once", "--nocapture"])
        .env(SHOP, dir)
        .stdout(Stdio::piped());
    let mut shop = command.spawn().expect("it starts");
    let mut lines =
        BufReader::new(shop.stdout.as_mut().expect("it is piped")).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains("waiting for approvals")), "the shop did not open");
    shop
}

#[tokio::test]
async fn every_card_is_charged_once_through_sixty_kills() {
    if let Some(dir) = std::env::var_os(SHOP) {
        return order::shop(Path::new(&dir)).await.unwrap();
    }
    let dir = tempfile::tempdir().unwrap();
    for kill in 0..60 {
        let mut shop = open_shop(dir.path());
        tokio::time::sleep(Duration::from_millis(kill * 37 % (10 + 2 * kill))).await;
        shop.kill().unwrap();
        shop.wait().unwrap();
        if kill % 10 == 9 {
            order::approve(dir.path()).await.unwrap();
        }
    }
    let mut shop = open_shop(dir.path());
    let started = Instant::now();
    while shop.try_wait().unwrap().is_none() && started.elapsed().as_secs() < 60 {
        order::approve(dir.path()).await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    shop.kill().unwrap();
    assert!(shop.wait().unwrap().success());

    let read = |name: &str| std::fs::read_to_string(dir.path().join(name)).unwrap();
    let ledger = read("bank");
    for id in 1..=10 {
        let booked: Vec<_> = ledger
            .lines()
            .filter_map(|line| line.strip_prefix(&format!("order-{id} "))?.split(' ').next())
            .collect();
        let expected = match id {
            7 => (vec![], "free"),
            9 => (vec!["1000", "-1000"], "free"),
            _ => (vec!["1000"], "shipped"),
        };
        assert_eq!((booked, read(&format!("stock-{id}")).as_str()), expected, "order {id}");
    }
}

#[test]
fn the_front_page_has_the_hello_example() {
    let (_, code) = include_str!("../../examples/hello.rs").split_once("\n\n").unwrap();
    assert!(include_str!("../../README.md").contains(code));
}
