//! Tests the `install` hook.

use super::*;

#[test]
fn install_runs_first_and_once_per_package() {
    let mut life = Harness::new(policy());
    let init = ("hooks/init", "1");
    assert_eq!(life.delivered(&[RUN, INSTALL, init]), ["start install"]);
    assert_eq!(
        life.delivered(&[RUN, INSTALL, init, CONFIG_1]),
        [""; 0],
        "one at a time"
    );
    assert_eq!(life.ended(Hook::Install, 0), ["start init"]);
    life.ended(Hook::Init, 0);
    life.ended(Hook::Run, 1);
    assert_eq!(
        life.next(),
        ["start init"],
        "a restart does not run install"
    );

    let mut life = Harness::new(policy());
    life.delivery.is_installed = true;
    assert_eq!(life.delivered(&[RUN, INSTALL, init]), ["start init"]);
}

#[test]
fn failed_install_is_retried_within_restart_budget() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, INSTALL]);
    assert_eq!(life.ended(Hook::Install, 3), [""; 0]);
    assert_eq!(life.next(), ["start install"]);
    assert_eq!(life.ended(Hook::Install, 3), [""; 0]);
    assert_eq!(
        life.delivered(&[RUN, ("hooks/install", "mended")]),
        ["start install"],
        "a new render retries immediately"
    );
    assert_eq!(life.ended(Hook::Install, 0), ["start run"]);

    let mut life = Harness::new(policy());
    life.delivered(&[RUN, INSTALL]);
    for _ in 0..4 {
        assert_eq!(life.ended(Hook::Install, 3), [""; 0]);
        assert_eq!(life.next(), ["start install"]);
    }
    assert_eq!(life.ended(Hook::Install, 3), ["finish 3"]);
}

#[test]
fn shutdown_kills_install() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, INSTALL]);
    assert_eq!(life.stop(), ["kill install", "finish 0"]);
}

#[test]
fn failed_install_is_not_retried_after_deletion() {
    let mut life = Harness::new(policy());
    life.delivered(&[RUN, INSTALL]);
    assert_eq!(life.ended(Hook::Install, 3), [""; 0]);
    life.feed(Event::Deleted { grace: 30 * S });
    assert_eq!(life.machine.next_deadline(), None);
    assert_eq!(life.after(60 * S), [""; 0]);
    assert_eq!(life.stop(), ["finish 0"]);
}
