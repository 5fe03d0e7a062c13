use std::pin::pin;
use std::time::Duration;

use kubesup_election::{
    self as election, Candidate, Directive, Input, LeaderElector, Moment, Output,
};
use kubesup_os::clock;
use kubesup_settings::LeaseTimes;
use serde_json::{Value, json};

use super::*;
use crate::mock_server::{Call, Server, short_timeouts};

const NAME: &str = "kubesup.demo.default";

/// A test member: the Lease task and its elector.
struct Member {
    label: watch::Sender<Label>,
    candidates: watch::Sender<Candidate>,
    directives: watch::Receiver<Directive>,
}

fn election_config() -> ElectionConfig {
    let second = Duration::from_secs(1);
    ElectionConfig {
        me: lease_of("now"),
        lease: NAME.into(),
        times: LeaseTimes {
            lease_duration: 15 * second,
            renew_deadline: 10 * second,
            renew_period: 5 * second,
            retry_period: 2 * second,
            demotion_timeout: 3 * second,
        },
        manages_role_label: true,
    }
}

fn lease_of(nonce: &str) -> election::HolderIdentity {
    election::HolderIdentity {
        pod: "demo-0".into(),
        container: "demo".into(),
        uid: "u-0".into(),
        nonce: nonce.into(),
    }
}

fn now() -> Moment {
    Moment {
        boot: clock::boot(),
        wall: clock::wall().as_microsecond(),
    }
}

/// Drives the elector like a minimal service.
async fn elect(
    requests: mpsc::Sender<LeaseRequest>,
    mut events: mpsc::Receiver<LeaseEvent>,
    mut candidates: watch::Receiver<Candidate>,
    directives: watch::Sender<Directive>,
) {
    let election_config = election_config();
    let mut election = LeaderElector::new(election_config.me.clone(), election_config.times);
    requests
        .send(LeaseRequest::Watch(election_config))
        .await
        .expect("a task");
    loop {
        let delay = election.next_deadline();
        let delay = delay.map_or(Duration::MAX, |at| at.saturating_sub(clock::boot()));
        let input = tokio::select! {
            event = events.recv() => match event {
                Some(LeaseEvent::Seen(observed)) => Input::Observed(observed.lease, observed.observed_by),
                Some(LeaseEvent::Written(id, outcome)) => Input::Written(id, outcome),
                Some(LeaseEvent::Read(number, observed)) => Input::Read(number, observed.map(|observed| observed.lease)),
                Some(LeaseEvent::Watch(_) | LeaseEvent::Rejected(_)) => Input::Tick,
                None => return,
            },
            Ok(()) = candidates.changed() => Input::Candidate(candidates.borrow_and_update().clone()),
            () = tokio::time::sleep(delay) => Input::Tick,
        };
        for output in election.step(input, now()) {
            let request = match output {
                Output::Write(write) => LeaseRequest::Write {
                    write,
                    fencing_token: None,
                },
                Output::Read(number) => LeaseRequest::Read(number),
                Output::Notify(_) => continue,
            };
            requests.send(request).await.expect("a task");
        }
        directives.send_replace(election.directive());
    }
}

/// Returns a member that uses the role label, and its task.
async fn member(server: &Server) -> (Member, impl Future<Output = ()> + use<>) {
    let (requests, mut requests_rx) = mpsc::channel(8);
    let (events_tx, events) = mpsc::channel(8);
    let (candidates, candidacies) = watch::channel(Candidate::default());
    let (directive, directives) = watch::channel(Directive::default());
    let (label, labels) = watch::channel(Label::MayLead);
    let identity = PodIdentity {
        namespace: "shop".into(),
        ..PodIdentity::default()
    };
    let connection = server.connect(short_timeouts()).await;
    let task = serve(
        connection,
        identity,
        futures::stream::poll_fn(move |context| requests_rx.poll_recv(context)).boxed(),
        events_tx,
        labels,
        watch::Sender::default(),
    );
    let electing = elect(requests, events, candidacies, directive);
    let both = async {
        tokio::select! {
            () = task => {}
            () = electing => {}
        }
    };
    let member = Member {
        label,
        candidates,
        directives,
    };
    (member, both)
}

/// Returns the next request while running the member's task.
async fn call(server: &Server, task: &mut (impl Future<Output = ()> + Unpin)) -> Call {
    tokio::select! {
        call = server.call() => call,
        () = task => panic!("the task exited"),
    }
}

/// Serves a Lease that an earlier run of the same container holds. The member releases that term.
async fn predecessor(server: &Server) {
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": NAME, "namespace": "shop", "resourceVersion": "7", "uid": "l"},
        "spec": {"holderIdentity": "demo-0/demo/u-0/old", "leaseTransitions": 3, "leaseDurationSeconds": 15},
    });
    server.list("leases").await.items(&[lease]).await;
}

/// Serves the predecessor's Lease and returns the open watch. The next request is the release.
async fn observe_predecessor(
    server: &Server,
    task: &mut (impl Future<Output = ()> + Unpin),
) -> Call {
    tokio::select! {
        () = predecessor(server) => {}
        () = &mut *task => panic!("the task exited"),
    }
    let watch = call(server, task).await;
    assert!(watch.is_watch(), "{}", watch.target);
    watch
}

#[tokio::test]
async fn release_waits_for_label_removal() {
    let server = Server::start().await;
    let (member, task) = member(&server).await;
    let mut task = pin!(task);
    let _watch = observe_predecessor(&server, &mut task).await;
    {
        let mut release = pin!(call(&server, &mut task));
        let early = tokio::time::timeout(role::LABEL_UPDATE_TIMEOUT / 4, &mut release).await;
        assert!(
            early.is_err(),
            "released while the label may still be leader"
        );
        member.label.send_replace(Label::Settled);
        let release = release.await;
        assert!(release.target.contains(NAME), "{}", release.target);
    }
}

#[tokio::test]
async fn release_proceeds_if_label_removal_times_out() {
    let server = Server::start().await;
    let (_member, task) = member(&server).await;
    let mut task = pin!(task);
    let _watch = observe_predecessor(&server, &mut task).await;
    let release = call(&server, &mut task).await;
    assert!(release.target.contains(NAME), "{}", release.target);
}

fn released(version: &str, term: u64) -> Value {
    json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": NAME, "namespace": "shop", "resourceVersion": version, "uid": "l",
            "annotations": {"kubesup.dev/released-term": term.to_string()}},
        "spec": {"leaseTransitions": term, "leaseDurationSeconds": 15},
    })
}

/// Makes the member a candidate, serves a Lease that is released in `term`, and returns the idle watch.
async fn become_candidate(
    server: &Server,
    member: &Member,
    task: &mut (impl Future<Output = ()> + Unpin),
    term: u64,
) -> Call {
    member.candidates.send_replace(Candidate {
        rendered: true,
        ..Candidate::default()
    });
    member.label.send_replace(Label::Settled);
    tokio::select! {
        () = async { server.list("leases").await.items(&[released("70", term)]).await } => {}
        () = &mut *task => panic!("the task exited"),
    }
    let mut watch = call(server, task).await;
    assert!(watch.is_watch(), "{}", watch.target);
    watch.head(200).await;
    watch
}

fn version(call: &Call) -> Value {
    let lease: Value = serde_json::from_str(&call.body).expect("a Lease");
    lease["metadata"]["resourceVersion"].clone()
}

#[tokio::test]
async fn conflict_without_watch_update_triggers_read_and_retry() {
    let server = Server::start().await;
    let (mut member, task) = member(&server).await;
    let mut task = pin!(task);
    let _watch = become_candidate(&server, &member, &mut task, 3).await;
    let write = call(&server, &mut task).await;
    assert_eq!(version(&write), json!("70"));
    write.reject(409).await;
    let read = call(&server, &mut task).await;
    assert!(read.is_for("leases") && !read.is_watch(), "{}", read.target);
    assert_eq!(read.parameter("resourceVersion"), None, "a consistent read");
    // An empty response does not prove that the Lease is absent.
    read.object(&json!({})).await;
    let read = call(&server, &mut task).await;
    assert!(read.is_for("leases") && !read.is_watch(), "{}", read.target);
    // The `resourceVersion` is now lower than in the first list.
    read.items(&[released("7", 3)]).await;
    let write = call(&server, &mut task).await;
    assert_eq!(version(&write), json!("7"));
    let mut lease: Value = serde_json::from_str(&write.body).expect("a Lease");
    lease["metadata"]["resourceVersion"] = json!("8");
    write.object(&lease).await;
    let leading = member
        .directives
        .wait_for(|directive| matches!(directive, Directive::Lead { term: 4, .. }));
    tokio::select! {
        leading = leading => drop(leading.expect("a directive")),
        () = &mut task => panic!("the task exited"),
    }
}
