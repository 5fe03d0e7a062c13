//! Owns the questions to the other members: which revision each has in force, for `/v1/revisions` and so for the page. Asks only while somebody
//! asks here, and never for anything else, with a token, or where it is led.
//!
//! The API server does not know it. It could, if each member wrote it there: a write of each at every change, and a right that
//! nobody needs otherwise, for what is looked at once a month. A question costs nothing while nobody looks. What others could make of it is small
//! by its form: `/v1/revision` asks nobody in turn; a round is begun every few seconds at most, whoever asks and how often, and is so many
//! small questions, a few at a time, each for a second; addresses are those of members alone, and nothing of an answer is shown but a
//! name of twelve digits, from the Pod that was asked. Where that is not enough to ask (a token, HTTPS) it says so, and does not try.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Bytes;
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt as _, StreamExt as _, stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::reply::json;
use super::revisions::{OtherBody, OthersBody, Question, in_force, questions};
use kubesup_service::snapshot::Snapshot;

/// Between the begins of two rounds of questions to the other members, unless another revision has come into force here.
///
/// Limit: the page looks every five seconds, and whoever reaches the port can ask.
/// At it: what they said last is said again.
const PAUSE: Duration = Duration::from_secs(5);

/// Members that are asked at the same time.
///
/// Limit: few descriptors and little at once of the one thread.
/// At it: the next one waits.
const AT_ONCE: usize = 8;

/// For the answer of one member.
///
/// Limit: it takes a millisecond within a cluster.
/// At it: it counts as one that does not answer.
const PATIENCE: Duration = Duration::from_secs(1);

/// Bytes of a member's answer that are read, its head included.
///
/// Limit: a supervisor's has some 600.
/// At it: the rest is not read, so that it is no answer.
const ANSWER: u64 = 4096;

/// What they have said last.
#[derive(Debug)]
pub(super) struct Others {
    /// The port at which they are asked, or why they are not.
    port: Result<u16, &'static str>,
    /// The newest round. Held for a moment only: all who ask wait for the round itself.
    last: Mutex<Option<Last>>,
}

#[derive(Debug)]
struct Last {
    began: Instant,
    /// The own revision then.
    revision: Option<String>,
    /// Whoever asks goes on with it, also when the first one has gone away.
    round: Shared<BoxFuture<'static, Bytes>>,
}

impl Last {
    /// One round at a time, and no two within a few seconds but for something new.
    fn counts(&self, revision: Option<&String>) -> bool {
        let is_new = self.began.elapsed() < PAUSE && self.revision.as_ref() == revision;
        self.round.peek().is_none() || is_new
    }
}

/// What a question to another member would need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Needs {
    Nothing,
    Token,
    Https,
}

/// Where the members are known from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KnownFrom {
    Cluster,
    /// They may name addresses of anywhere.
    Manifests,
}

impl Others {
    /// As members of a group have the same settings, the others listen as this one does.
    pub(super) fn new(at: Option<SocketAddr>, needs: Needs) -> Others {
        let port = match (needs, at) {
            (Needs::Token, _) => Err("the gateway has a token, which is sent to nobody"),
            (Needs::Https, _) => {
                Err("they serve HTTPS, and whose certificate is whose is not known")
            }
            (Needs::Nothing, Some(at)) if !at.ip().is_loopback() => Ok(at.port()),
            (Needs::Nothing, _) => Err("HTTP listens for this machine alone"),
        };
        Others {
            port,
            last: Mutex::default(),
        }
    }

    /// `/v1/revisions`.
    pub(super) async fn answer(&self, snapshot: &Snapshot, known_from: KnownFrom) -> Bytes {
        let port = match known_from {
            KnownFrom::Cluster => self.port,
            KnownFrom::Manifests => Err("no cluster is watched"),
        };
        let revision = in_force(snapshot);
        let port = match port {
            Ok(port) => port,
            Err(why) => {
                return json(&OthersBody {
                    revision,
                    why: Some(why),
                    ..OthersBody::default()
                });
            }
        };
        let round = {
            let mut last = self.last.lock().await;
            match &*last {
                Some(known) if known.counts(revision.as_ref()) => known.round.clone(),
                _ => {
                    let (questions, more_members) = questions(snapshot, port);
                    let round = round(revision.clone(), questions, more_members);
                    let round = round.boxed().shared();
                    *last = Some(Last {
                        began: Instant::now(),
                        revision,
                        round: round.clone(),
                    });
                    round
                }
            }
        };
        round.await
    }
}

/// Asks them all.
async fn round(revision: Option<String>, questions: Vec<Question>, more_members: usize) -> Bytes {
    let answers = stream::iter(questions).map(ask).buffered(AT_ONCE);
    json(&OthersBody {
        revision,
        why: None,
        members: answers.collect().await,
        more_members,
    })
}

async fn ask(question: Question) -> OtherBody {
    let heard = match question.at() {
        Some(at) => timeout(PATIENCE, exchange(at)).await,
        None => Ok(Ok(Vec::new())),
    };
    let heard = heard.ok().and_then(Result::ok);
    question.answered(heard.as_deref())
}

/// The answer as it comes, up to its bound.
async fn exchange(at: SocketAddr) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(at).await?;
    let request = format!("GET /v1/revision HTTP/1.1\r\nHost: {at}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut heard = Vec::new();
    stream.take(ANSWER).read_to_end(&mut heard).await?;
    Ok(heard)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tokio::net::TcpListener;

    use super::super::tests::fixture::demo;
    use super::super::tests::while_serving;
    use super::*;

    /// What comes of a server that does this with each connection.
    async fn heard_of(serve: impl AsyncFn(TcpStream)) -> Option<Vec<u8>> {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let at = listener.local_addr().expect("an address");
        let serving = async {
            loop {
                let (stream, _) = listener.accept().await.expect("a connection");
                serve(stream).await;
            }
        };
        tokio::select! {
            heard = timeout(PATIENCE, exchange(at)) => heard.ok().and_then(Result::ok),
            () = serving => None,
        }
    }

    #[tokio::test]
    async fn a_supervisor_says_its_revision_and_closes() {
        let heard = while_serving(None, async |port| {
            exchange(([127, 0, 0, 1], port).into())
                .await
                .expect("an answer")
        });
        let heard = heard.await;
        let text = String::from_utf8(heard).expect("text");
        assert!(text.starts_with("HTTP/1.1 200 OK\r\n"), "{text}");
        let (_, body) = text.split_once("\r\n\r\n").expect("a body");
        let body: Value = serde_json::from_str(body).expect("JSON");
        assert_eq!(
            body,
            json!({"pod": "shop/demo-0", "service_group": "demo.default", "revision": null})
        );
        assert!(text.len() < 1000, "{text}");
    }

    #[tokio::test]
    async fn of_one_that_never_stops_little_is_read_and_one_that_never_begins_has_a_second() {
        let endless = heard_of(
            async |mut stream| {
                while stream.write_all(&[b'x'; 1000]).await.is_ok() {}
            },
        );
        let endless = endless.await.expect("what has come");
        assert_eq!(endless.len() as u64, ANSWER);
        tokio::time::pause();
        let began = Instant::now();
        let silent = heard_of(async |_stream| std::future::pending().await).await;
        assert_eq!(silent, None);
        assert!(began.elapsed() < PATIENCE * 2);
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_is_asked_where_a_token_or_https_would_be_needed_or_nothing_listens_for_others()
    {
        let open: SocketAddr = "[::]:9631".parse().expect("an address");
        let local: SocketAddr = "127.0.0.1:9631".parse().expect("an address");
        let snapshot = demo().member("demo-1", "10.0.0.2", json!({})).snapshot();
        for (at, needs, known_from, why) in [
            (Some(open), Needs::Token, KnownFrom::Cluster, "token"),
            (Some(open), Needs::Https, KnownFrom::Cluster, "HTTPS"),
            (
                Some(local),
                Needs::Nothing,
                KnownFrom::Cluster,
                "this machine",
            ),
            (None, Needs::Nothing, KnownFrom::Cluster, "this machine"),
            (
                Some(open),
                Needs::Nothing,
                KnownFrom::Manifests,
                "no cluster",
            ),
        ] {
            let body = Others::new(at, needs).answer(&snapshot, known_from).await;
            let body: Value = serde_json::from_slice(&body).expect("JSON");
            assert_eq!(body["members"], json!([]), "{why}");
            let said = body["why"].as_str().expect("a reason");
            assert!(said.contains(why), "{said}");
        }
    }

    /// Members that no question reaches: an address without a Pod behind it. Each round is then told by its time alone.
    #[tokio::test(start_paused = true)]
    async fn however_often_somebody_asks_there_is_one_round_in_a_while() {
        let open = "[::]:9631".parse().expect("an address");
        let others = Others::new(Some(open), Needs::Nothing);
        let one = demo().member("demo-1", "127.0.0.1", json!({})).snapshot();
        let mut rounds = 0;
        let mut last = None;
        for _ in 0..100 {
            others.answer(&one, KnownFrom::Cluster).await;
            let began = others.last.lock().await.as_ref().map(|last| last.began);
            if began != last {
                rounds += 1;
                last = began;
            }
            tokio::time::advance(Duration::from_millis(100)).await;
        }
        // In 10 s.
        assert_eq!(rounds, 2);
    }
    #[tokio::test]
    async fn a_client_that_goes_away_leaves_its_round_to_the_next_one() {
        let open = "[::]:9631".parse().expect("an address");
        let others = Others::new(Some(open), Needs::Nothing);
        let one = demo().member("demo-1", "127.0.0.1", json!({})).snapshot();
        {
            let mut gone = std::pin::pin!(others.answer(&one, KnownFrom::Cluster));
            let _ = futures::poll!(&mut gone);
        }
        let body = others.answer(&one, KnownFrom::Cluster).await;
        let body: Value = serde_json::from_slice(&body).expect("JSON");
        assert_eq!(body["members"].as_array().map(Vec::len), Some(1), "{body}");
    }
}
