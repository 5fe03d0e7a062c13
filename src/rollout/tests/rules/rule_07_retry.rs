//! Tests rule 7: a failure is not final.

use super::*;
use crate::{Outcome, PodId};

/// Observes when the failure is lifted, so that the edit gets another canary.
fn lifts_failure(pod: Fixture) -> When {
    pod.time_until(|it| !it.has_failure())
}

/// Returns a member that has just begun to fail with `A`, after `B` has failed and both peers have gone down.
fn outage() -> Fixture {
    let pod = working().edit(B).fails_on(PEER, Exit);
    pod.peers_are_down().fails(Health)
}

/// The edit gets another canary after each change of the Pod template, once the new Pods are available.
#[test]
fn new_template_lifts_failure() {
    let updating = || updated_pod().edit(B).fails_on(PEER, Exit).start().works();
    table! { lifts_failure;
        "the template is unchanged": canary().fails(Exit).works() => Never;
        "the update is in progress": updating() => Never;
        "a new Pod is unready": updating().unready(PEER).update_ends() => Never;
        "the new Pods are available": updating().update_ends() => Immediately;
        "the edit fails again": updating().update_ends().fails_on(PEER, Exit) => Never;
    }
}

/// If only its reload was refused, those Pods start with it.
#[test]
fn new_template_starts_with_refused_edit() {
    table! { |pod| pod.start().revision();
        "a refused reload": updated_pod().edit(B).fails_on(PEER, Reload) => B;
        "another failure": updated_pod().edit(B).fails_on(PEER, Health) => A;
        "a Pod of the old template": new_pod().edit(B).fails_on(PEER, Reload) => A;
    }
}

/// An edit that was rejected or refused also gets another canary after a Secret changes.
#[test]
fn new_secret_lifts_rejection_or_refusal() {
    table! { lifts_failure;
        "the edit was rejected": canary().fails(Rejected).works().new_secret() => Immediately;
        "the edit was refused": canary().fails(Reload).works().new_secret() => Immediately;
        "the program exited": canary().fails(Exit).works().new_secret() => Never;
        "the program was unhealthy": canary().fails(Health).works().new_secret() => Never;
        "no Secret changes": canary().fails(Rejected).works() => Never;
        "the Pod that failed it decides": working().edit(B).fails_on(PEER, Rejected).new_secret() => Never;
    }
}

/// So does any edit if the previous Secret has broken a Pod.
#[test]
fn replacing_harmful_secret_lifts_any_failure() {
    let failed = || working().edit(B).fails_on(PEER, Exit);
    let broken = || {
        failed()
            .row(PEER, |it| it.outcome = Outcome::Broken)
            .group(|it| it.secret_floor = Some(3))
    };
    let next_secrets = working().new_secret().own_row().unwrap().secrets;
    table! { lifts_failure;
        "a harmful Secret is replaced": broken().new_secret() => Immediately;
        "a harmful Secret stays": broken() => Never;
        "the failed Pod has already reported that Secret": broken().row(PEER, |it| it.secrets = next_secrets).new_secret() => Never;
        "a harmless Secret is replaced": failed().new_secret() => Never;
    }
}

/// While no member of the newest template is available without the edit, one member retries it with backoff.
#[test]
fn member_retries_with_backoff_during_outage() {
    let retried = |pod: Fixture, backoff| pod.wait(secs(backoff)).fails(Exit).fails(Health);
    let updated = || {
        updated_pod()
            .edit(B)
            .fails_on(PEER, Exit)
            .start()
            .works()
            .fails(Health)
    };
    table! { takes(B);
        "the first retry": outage() => After(secs(5));
        "the second retry": retried(outage(), 5) => After(secs(10));
        "the third retry": retried(retried(outage(), 5), 10) => After(secs(20));
        "a peer works without the edit": outage().ready(PEER) => Never;
        "this member works": outage().works() => Never;
        "this member has an old template": outage().update_begins(NEW) => Never;
        "only Pods of an old template work": updated() => After(secs(5) + DOWN_DELAY);
    }
    table! { |pod| (pod.revision(), pod.has_failure());
        "the retry has no result": outage().wait(secs(5)) => (B, true);
        "the retry works": outage().wait(secs(5)).works() => (B, false);
        "a peer recovers without the edit": outage().wait(secs(5)).ready(PEER) => (A, true);
    }
}

/// Another member replaces it after `rollout-timeout` and one window, in case the Pod is at fault.
#[test]
fn member_replaces_retrying_peer() {
    table! { |pod| pod.time_until(|it| it.stored().canary.is_some_and(|it| it.pod == PodId::of(ME)));
        "no peer is retrying": outage() => After(secs(5));
        "a peer is retrying": outage().canary_is(PEER) => After(TIMEOUT + WINDOW);
    }
}

/// Returns a member whose retry has been due for 100 seconds. `PEER` is retrying, and `THIRD` has just replaced it.
fn third_in_line() -> Fixture {
    outage().canary_is(PEER).wait(secs(105)).canary_is(THIRD)
}

/// If no Pod is available, members that have waited that long join the retry, up to a majority.
#[test]
fn members_join_retry_up_to_majority() {
    // The member has waited for 100 of its 330 seconds.
    let waited = || third_in_line().wait(secs(229));
    table! { takes(B);
        "one of three Pods is retrying": third_in_line().runs(PEER, A) => After(secs(230));
    }
    table! { |pod| pod.wait(secs(1) + DOWN_DELAY).revision();
        "two of three Pods are retrying": waited() => A;
        "two of five Pods are retrying": waited().replicas(5) => B;
        "a Pod is available": waited().replicas(5).ready(PEER) => A;
    }
}

/// A rejected edit also gets another canary when a rejection of the endpoints ends.
#[test]
fn end_of_bind_rejection_lifts_rejection() {
    let failed = |cause| working().rejects_bind().edit(B).fails_on(PEER, cause);
    table! { lifts_failure;
        "the rejection ends": failed(Rejected).accepts_bind() => Immediately;
        "the rejection lasts": failed(Rejected) => Never;
        "the edit had another failure": failed(Exit).accepts_bind() => Never;
        "the edit itself caused the rejection": canary().works().rejects_bind().accepts_bind().works() => Never;
    }
}
