//! Owns `/v1/revision` and `/v1/revisions`: which configuration this member has in force, whom of the others it may ask for theirs, and what
//! counts as an answer. Pure; `others.rs` asks.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use kubesup_service::snapshot::Snapshot;
use kubesup_state::RevisionId;

/// Members that are asked for one answer.
///
/// Limit: most groups are smaller, and one question here is so many there at most.
/// At it: the first by name are asked; `more_members` says how many are not.
const ASKED: usize = 50;

/// `/v1/revision`: what a member says to another, and no more.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct OwnRevision {
    /// `shop/demo-0`; `null` until it has been seen.
    pod: Option<String>,
    service_group: Option<String>,
    /// The name of what is in force; `null` before the first.
    revision: Option<String>,
}

impl OwnRevision {
    pub(super) fn new(snapshot: &Snapshot) -> OwnRevision {
        let service = snapshot.service.as_deref();
        let settings = service.map(|service| &service.settings);
        let settings = settings.or(snapshot.view.settings.as_ref());
        let world = service.map(|service| &*service.world);
        let world = world.or(snapshot.view.world.as_deref());
        OwnRevision {
            pod: world.map(|world| format!("{}/{}", world.pod.namespace, world.pod.name)),
            service_group: settings.map(|settings| settings.service_group()),
            revision: in_force(snapshot),
        }
    }
}

/// The name of what is in force here.
pub(super) fn in_force(snapshot: &Snapshot) -> Option<String> {
    let known = snapshot.revisions.in_force.as_ref();
    known.map(|known| known.id.to_string())
}

/// `/v1/revisions`: those of the other members, as they have just said.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Default)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct OthersBody {
    /// The own one when they were asked.
    pub(super) revision: Option<String>,
    /// Why nobody is asked.
    pub(super) why: Option<&'static str>,
    pub(super) members: Vec<OtherBody>,
    /// Those that are not asked, since there are too many.
    pub(super) more_members: usize,
}

/// What one of them has said.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct OtherBody {
    name: String,
    address: String,
    revision: Option<String>,
    /// Why there is none.
    why: Option<&'static str>,
}

/// Nobody listens there, or not in time, or something else does. Which of these is not said: who may write addresses could find out by it
/// what is where.
pub(super) const SILENT: &str = "does not answer";
const NONE_YET: &str = "has none yet";
const NO_POD: &str = "is no Pod that can be asked";

/// One who is asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Question {
    name: String,
    address: String,
    /// Where; an answer is that of this Pod and group, or none.
    at: Option<SocketAddr>,
    pod: Option<String>,
    service_group: Option<String>,
}

/// Whom to ask at this port, and how many are too many. Those that depart are not asked.
pub(super) fn questions(snapshot: &Snapshot, port: u16) -> (Vec<Question>, usize) {
    let in_force = snapshot.service.as_deref().map(|service| &*service.world);
    let Some(world) = snapshot.view.world.as_deref().or(in_force) else {
        return (Vec::new(), 0);
    };
    let service_group = OwnRevision::new(snapshot).service_group;
    let me = world.pod.member_id();
    let others = world.members.values();
    let mut others: Vec<_> = others
        .filter(|member| *member.member_id != me && !member.terminating)
        .map(|member| member.names.unpack())
        .collect();
    others.sort_unstable_by_key(|member| member.hostname);
    let more = others.len().saturating_sub(ASKED);
    let asked = others.into_iter().take(ASKED).map(|member| {
        let pod = member.pod_name;
        Question {
            name: member.hostname.to_owned(),
            address: member.ip.to_owned(),
            at: pod
                .and_then(|_| member.ip.parse().ok())
                .filter(|address| is_of_a_pod(*address))
                .map(|address| SocketAddr::new(address, port)),
            pod: pod.map(|name| format!("{}/{name}", world.pod.namespace)),
            service_group: service_group.clone(),
        }
    });
    (asked.collect(), more)
}

/// Whoever may write an `EndpointSlice` could name any address. This machine and what only its neighbours see are no Pods.
fn is_of_a_pod(address: IpAddr) -> bool {
    let address = address.to_canonical();
    let is_local = match address {
        IpAddr::V4(address) => address.is_link_local() || address.is_broadcast(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    !(is_local || address.is_loopback() || address.is_unspecified() || address.is_multicast())
}

impl Question {
    /// Where to ask.
    pub(super) fn at(&self) -> Option<SocketAddr> {
        self.at
    }

    /// What follows from all that was heard there; `None` for silence.
    pub(super) fn answered(self, heard: Option<&[u8]>) -> OtherBody {
        let revision = match (self.at, heard) {
            (None, _) => Err(NO_POD),
            (_, None) => Err(SILENT),
            (_, Some(heard)) => self.understood(heard),
        };
        OtherBody {
            name: self.name,
            address: self.address,
            why: revision.as_ref().err().copied(),
            revision: revision.ok(),
        }
    }

    /// The revision in an answer, when it is that of this member. Nothing else of it is ever shown.
    fn understood(&self, answer: &[u8]) -> Result<String, &'static str> {
        let head_end = answer.windows(4).position(|part| part == b"\r\n\r\n");
        let (head, body) = answer.split_at(head_end.ok_or(SILENT)?);
        if !head.starts_with(b"HTTP/1.1 200 ") {
            return Err(SILENT);
        }
        let said: OwnRevision = serde_json::from_slice(body).map_err(|_| SILENT)?;
        if said.pod != self.pod || said.service_group != self.service_group {
            return Err(SILENT);
        }
        let revision = said.revision.ok_or(NONE_YET)?;
        let revision = RevisionId::parse(&revision).ok_or(SILENT)?;
        Ok(revision.to_string())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::fixture::demo;
    use super::*;

    fn asked(snapshot: &Snapshot) -> Vec<(String, Option<String>)> {
        let (questions, _) = questions(snapshot, 9631);
        let place = |question: Question| {
            let at = question.at().map(|address| address.to_string());
            (question.name, at)
        };
        questions.into_iter().map(place).collect()
    }

    #[test]
    fn the_others_are_asked_at_the_own_port_and_none_that_departs() {
        let snapshot = demo()
            .member("demo-2", "10.0.0.3", json!({"ready": false}))
            .member("demo-1", "fd00::2", json!({}))
            .member("demo-3", "10.0.0.4", json!({"terminating": true}))
            .snapshot();
        let at = |text: &str| Some(text.to_owned());
        assert_eq!(
            asked(&snapshot),
            [
                ("demo-1".to_owned(), at("[fd00::2]:9631")),
                ("demo-2".to_owned(), at("10.0.0.3:9631")),
            ]
        );
        assert_eq!(asked(&Snapshot::default()), []);
    }

    #[test]
    fn an_address_that_no_pod_has_is_not_asked_and_says_so() {
        for address in [
            "127.0.0.1",
            "::1",
            "::ffff:127.0.0.1",
            "0.0.0.0",
            "::",
            "169.254.169.254",
            "::ffff:169.254.169.254",
            "fe80::1",
            "224.0.0.1",
            "ff02::1",
            "255.255.255.255",
        ] {
            let snapshot = demo().member("demo-1", address, json!({})).snapshot();
            let (mut questions, _) = questions(&snapshot, 9631);
            let question = questions.pop().expect("a member");
            assert_eq!(question.at(), None, "{address}");
            assert_eq!(question.answered(None).why, Some(NO_POD), "{address}");
        }
    }

    #[test]
    fn a_large_group_is_not_asked_as_a_whole() {
        let large = (1..=130).fold(demo(), |fixture, number| {
            fixture.member(
                &format!("demo-{number:03}"),
                &format!("10.0.1.{number}"),
                json!({}),
            )
        });
        let (questions, more) = questions(&large.snapshot(), 9631);
        assert_eq!((questions.len(), more), (ASKED, 80));
        assert_eq!(questions[0].name, "demo-001");
    }

    fn heard(answer: &str) -> (Option<String>, Option<&'static str>) {
        let snapshot = demo().member("demo-1", "10.0.0.2", json!({})).snapshot();
        let (mut questions, _) = questions(&snapshot, 9631);
        let question = questions.pop().expect("a member");
        let said = question.answered(Some(answer.as_bytes()));
        (said.revision, said.why)
    }

    #[test]
    fn only_what_this_member_says_of_itself_counts() {
        let answer = |pod: &str, group: &str, revision: &str| {
            format!(
                "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n\r\n{{\"pod\": \"{pod}\", \"service_group\": \"{group}\", \"revision\": {revision}}}"
            )
        };
        let good = answer("shop/demo-1", "demo.default", "\"3f9ac0ffee12\"");
        assert_eq!(heard(&good), (Some("3f9ac0ffee12".to_owned()), None));
        let none_yet = answer("shop/demo-1", "demo.default", "null");
        assert_eq!(heard(&none_yet), (None, Some(NONE_YET)));
        for strange in [
            // The address is another Pod's by now.
            answer("shop/web-1", "demo.default", "\"3f9ac0ffee12\""),
            answer("shop/demo-1", "web.default", "\"3f9ac0ffee12\""),
            answer("shop/demo-1", "demo.default", "\"<b>3f9ac0</b>\""),
            answer("shop/demo-1", "demo.default", "\"3f9ac0ffee12\"}{"),
            good.replace("200 OK", "302 Found\r\nlocation: http://10.0.0.9/"),
            good.replace("200 OK", "401 Unauthorized"),
            good.replace("\r\n\r\n", "\r\n"),
            String::new(),
            "SSH-2.0-OpenSSH_9.9\r\n".to_owned(),
        ] {
            assert_eq!(heard(&strange), (None, Some(SILENT)), "{strange}");
        }
    }
}
