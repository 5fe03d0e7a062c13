//! Repeats the initial sync and the first election, to find failures that occur once in a hundred startups on a busy
//! machine.

use k8s_openapi::api::discovery::v1::EndpointSlice;

use crate::leader::group::{Group, Timing};

/// The number of concurrent threads. `ROUNDS` is the number of iterations in each thread.
const THREADS: usize = 10;
const ROUNDS: usize = 10;

fn assert_becomes_leader(has_endpoints: bool) {
    let group = Group::new(Timing::Defaults);
    if !has_endpoints {
        group.namespace.delete::<EndpointSlice>("demo-1");
    }
    group.pod(0);
    let member = group.start(0);
    if !has_endpoints {
        member.kubesup.wait_readyz("has no EndpointSlices");
        group.endpoints(1);
    }
    group.wait(&member, "starts leads 1");
}

#[test]
#[ignore = "needs an API server and time for 200 starts: run make soak"]
fn soak_member_leads_with_early_or_late_endpoints() {
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                for _ in 0..ROUNDS {
                    assert_becomes_leader(true);
                    assert_becomes_leader(false);
                }
            });
        }
    });
}
