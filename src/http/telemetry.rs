//! Serves `/metrics` and records request counts and durations. Labels use the route pattern, never the raw path.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::Router;
use axum::body::{Bytes, HttpBody};
use axum::routing::future::RouteFuture;
use futures::future::{Either, Ready, ready as ready_with};
use http::Request;
use kubesup_lifecycle::status::Health;
use kubesup_os::metrics::{GaugeValues, Metrics, ResourceUsage};
use kubesup_service::snapshot::{RevisionInfo, RevisionStates, Snapshot, TrackedRevisions};
use kubesup_settings::private::Audience;
use tokio::time::Instant;
use tower::Service;

use super::client::Peer;
use super::host::{self, AllowedHosts};
use super::readiness;
use super::reply::HttpResponse;
use super::status::{WatchAge, Watches};
use super::stream;

/// The route patterns for the `path` label. The first matching pattern is used.
pub(super) const ROUTES: [&str; 18] = [
    "/",
    "/livez",
    "/readyz",
    "/metrics",
    "/census",
    "/services",
    "/services/{svc}/{group}",
    "/services/{svc}/{group}/config",
    "/services/{svc}/{group}/health",
    "/services/{svc}/{group}/{org}",
    "/services/{svc}/{group}/{org}/config",
    "/services/{svc}/{group}/{org}/health",
    "/v1/status",
    "/v1/history",
    "/v1/members",
    "/v1/config",
    stream::PATH,
    "/openapi.json",
];

/// The label for a path that matches no route.
pub(super) const OTHER: &str = "other";

/// A router wrapper that counts and times every response, including rejections.
///
/// A router layer would cost a box and two clones per request, which is 10% of the time for `/services`.
#[derive(Debug, Clone)]
pub(super) struct MeteredRouter {
    pub(super) router: Router,
    /// In an `Arc`, because each request clones this field and cloning `Metrics` clones every metric.
    pub(super) metrics: Arc<Metrics>,
    pub(super) hosts: Option<AllowedHosts>,
    /// Whether the router checks a token, which then replaces the check of the client's origin.
    pub(super) requires_token: bool,
    /// This Pod, such as `shop/demo-0`.
    pub(super) pod: Arc<str>,
}

impl<B> Service<Request<B>> for MeteredRouter
where
    B: HttpBody<Data = Bytes> + Send + 'static,
    B::Error: Into<axum::BoxError>,
{
    type Response = HttpResponse;
    type Error = Infallible;
    type Future = MeteredFuture;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<Request<B>>::poll_ready(&mut self.router, context)
    }

    fn call(&mut self, request: Request<B>) -> MeteredFuture {
        let route = route(request.uri().path());
        let mut rejection = self.hosts.and_then(|hosts| hosts.rejection(&request));
        if !self.requires_token {
            rejection = rejection.or_else(|| Peer::of(request.extensions()).rejection(route));
        }
        MeteredFuture {
            route,
            begin: Instant::now(),
            response: match rejection.or_else(|| host::misdirected(&request, &self.pod)) {
                Some(rejection) => Either::Right(ready_with(Ok(rejection))),
                None => Either::Left(self.router.call(request)),
            },
            metrics: Arc::clone(&self.metrics),
        }
    }
}

/// A pending response that records metrics on completion.
pub(super) struct MeteredFuture {
    route: &'static str,
    begin: Instant,
    response: Either<RouteFuture<Infallible>, Ready<Result<HttpResponse, Infallible>>>,
    metrics: Arc<Metrics>,
}

impl Future for MeteredFuture {
    type Output = Result<HttpResponse, Infallible>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let response = ready!(Pin::new(&mut self.response).poll(context));
        self.metrics
            .record_request(self.route, self.begin.elapsed());
        Poll::Ready(response)
    }
}

/// Returns the route that the router matches for a path. Literal segments take precedence, and the last segment must
/// not be empty.
fn route(path: &str) -> &'static str {
    let matches = |route: &&str| {
        let (mut segments, mut parts) = (path.split('/'), route.split('/'));
        let same = |part: &str, segment: &str| part == segment || part.starts_with('{');
        loop {
            match (parts.next(), segments.next()) {
                (None, None) => return !path.ends_with('/') || *route == "/",
                (Some(part), Some(segment)) if same(part, segment) => {}
                _ => return false,
            }
        }
    };
    // Most requests match a literal route, which avoids splitting the path.
    let fixed = ROUTES.into_iter().find(|route| *route == path);
    fixed
        .or_else(|| ROUTES.into_iter().find(matches))
        .unwrap_or(OTHER)
}

/// Returns the body of a scrape.
pub(super) fn text(
    metrics: &Metrics,
    snapshot: &Snapshot,
    watches: &Watches,
    audience: Audience,
) -> Bytes {
    let watches = match audience {
        Audience::Public => without_names(watches.sample()),
        Audience::Trusted => watches.sample(),
    };
    metrics.text(&gauge_values(snapshot, watches)).into()
}

/// Merges the watches of all ConfigMaps into one, and those of all Secrets, so that no label has their names.
fn without_names(watches: Vec<WatchAge>) -> Vec<WatchAge> {
    let mut merged = BTreeMap::<String, WatchAge>::new();
    for mut watch in watches {
        match watch.resource {
            "configmaps" => "ConfigMaps".clone_into(&mut watch.watch),
            "secrets" => "Secrets".clone_into(&mut watch.watch),
            _ => {}
        }
        if let Some(sum) = merged.get_mut(&watch.watch) {
            sum.age = sum.age.max(watch.age);
            sum.relists += watch.relists;
            sum.errors += watch.errors;
        } else {
            merged.insert(watch.watch.clone(), watch);
        }
    }
    merged.into_values().collect()
}

const HEALTH: [&str; 4] = ["ok", "warning", "critical", "unknown"];

fn gauge_values<'a>(snapshot: &Snapshot, watches: Vec<WatchAge>) -> GaugeValues<'a> {
    let health = match snapshot.status.health {
        Health::Ok => "ok",
        Health::Warning => "warning",
        Health::Critical => "critical",
        Health::Unknown => "unknown",
    };
    let mut members = [("ready", 0), ("not_ready", 0), ("terminating", 0)];
    let all = snapshot
        .config
        .iter()
        .flat_map(|service| service.cluster_state.members.values());
    for member in all {
        let state = match (member.terminating, member.ready) {
            (true, _) => "terminating",
            (false, true) => "ready",
            (false, false) => "not_ready",
        };
        for (name, count) in &mut members {
            if *name == state {
                *count += 1;
            }
        }
    }
    let service = snapshot.config.as_ref();
    let leader = service.and_then(|service| service.cluster_state.election.leader.as_ref());
    let checks = readiness::checks(snapshot);
    let settings = service.map(|service| &service.settings);
    let settings = settings.or(snapshot.observed.settings.as_ref());
    GaugeValues {
        service_group: settings.map(|settings| settings.service_group()),
        peers: settings.and_then(|settings| settings.service.clone()),
        ready: readiness::is_ready(&checks),
        health: (health, &HEALTH),
        up: snapshot.status.pid.is_some(),
        members,
        is_promoted: snapshot.is_promoted,
        term: leader.map(|leader| leader.term),
        generation: service.map_or(0, |service| service.generation),
        revisions: revision_states(snapshot.revision_states()),
        rejected: !snapshot.config_errors.is_empty() || !snapshot.new_pod_errors.is_empty(),
        unapplied: is_unapplied(snapshot),
        rollout_phase: (snapshot.rollout.as_ref())
            .and_then(|it| it.body.phase.as_ref().map(ToString::to_string)),
        checks: checks
            .iter()
            .map(|check| (check.name.as_str(), check.reasons.is_empty()))
            .collect(),
        watches: watches
            .into_iter()
            .map(|watch| {
                let age = watch.age.map(|age| age.as_secs_f64());
                (watch.watch, age, watch.relists, watch.errors)
            })
            .collect(),
        usage: ResourceUsage::now(),
    }
}

fn revision_states(states: RevisionStates<'_>) -> [(&'static str, Option<(String, u64)>); 6] {
    let of = |info: Option<&RevisionInfo>| info.map(|info| (info.id.to_string(), info.since));
    [
        ("latest", of(states.latest)),
        ("applied", of(states.applied)),
        ("signaled", of(states.signaled)),
        ("stable", of(states.stable)),
        ("rejected", of(states.rejected)),
        ("failed", of(states.failed)),
    ]
}

/// Returns whether the program has not received the files on disk, or the reconfigure has failed.
fn is_unapplied(snapshot: &Snapshot) -> bool {
    let id = |info: &Option<RevisionInfo>| info.as_ref().map(|info| info.id.clone());
    let TrackedRevisions {
        written, loaded, ..
    } = &snapshot.revisions;
    snapshot.status.reconfigure_failure.is_some() || id(written) != id(loaded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_maps_to_route_label() {
        for (path, counted) in [
            ("/", "/"),
            ("/services", "/services"),
            ("/services/web/default", "/services/{svc}/{group}"),
            (
                "/services/web/default/acme",
                "/services/{svc}/{group}/{org}",
            ),
            (
                "/services/web/default/config",
                "/services/{svc}/{group}/config",
            ),
            (
                "/services/web/config/health",
                "/services/{svc}/{group}/health",
            ),
            (
                "/services/web/default/acme/health",
                "/services/{svc}/{group}/{org}/health",
            ),
            ("/v1/watch", "/v1/watch"),
            ("/v1", "other"),
            ("", "other"),
            ("//", "other"),
            ("/services/", "other"),
            ("/services//default", "/services/{svc}/{group}"),
            ("/services/web/", "other"),
            ("/services/web/default/acme/else", "other"),
            ("/services/web/default/acme/health/", "other"),
        ] {
            assert_eq!(route(path), counted, "{path}");
        }
    }

    /// Compares the label with the route that axum matches.
    #[tokio::test]
    async fn route_label_agrees_with_router() {
        use axum::extract::MatchedPath;
        use axum::routing::any;
        use tower::ServiceExt as _;
        let matched = |path: MatchedPath| async move { path.as_str().to_owned() };
        let router = ROUTES.into_iter().fold(Router::new(), |router, route| {
            router.route(route, any(matched))
        });
        let router = router.fallback(|| async { OTHER });
        let words = ["services", "config", "health", "web", "", "v1", "watch"];
        let mut paths = vec![String::new()];
        for _ in 0..6 {
            let longer = paths
                .iter()
                .flat_map(|path| words.map(|word| format!("{path}/{word}")));
            paths = longer.collect();
            paths.retain(|path| !path.starts_with("/v1") || path.len() < 12);
            for path in paths.iter().step_by(1 + paths.len() / 300) {
                let request = Request::get(path)
                    .body(axum::body::Body::empty())
                    .expect("a request");
                let response = router.clone().oneshot(request).await.expect("a response");
                let body = axum::body::to_bytes(response.into_body(), 1000)
                    .await
                    .expect("a body");
                assert_eq!(route(path).as_bytes(), &body, "{path}");
            }
        }
    }
}
