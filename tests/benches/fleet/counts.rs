//! Parses counts from API server metrics and `/proc` files.

use std::ops::Sub;

/// The API server's request counts by kind.
#[derive(Debug, Default, Clone, Copy)]
pub struct Requests {
    pub lists: f64,
    /// Finished and open watches. The API server's request counter includes a watch only when the watch ends.
    pub watches: f64,
    pub others: f64,
    /// Requests that failed, for example with 403 or 429.
    pub rejected: f64,
    /// Open watches.
    pub open: f64,
}

/// The namespaced resources that supervisors request. Most internal requests of the API server use other resources or
/// cluster scope.
const RESOURCES: [&str; 4] = ["pods", "endpointslices", "configmaps", "events"];
/// The resource that supervisors use to check their permissions.
const REVIEWS: &str = "selfsubjectaccessreviews";

impl Requests {
    /// Parses the output of `/metrics`.
    pub fn read(metrics: &str) -> Requests {
        let mut requests = Requests::default();
        for line in metrics.lines() {
            let Some((name, rest)) = line.split_once('{') else {
                continue;
            };
            let Some((labels, value)) = rest.rsplit_once("} ") else {
                continue;
            };
            let label = |name| label(labels, name).unwrap_or_default();
            let resource = label("resource");
            let is_relevant =
                resource == REVIEWS || RESOURCES.contains(&resource) && label("scope") != "cluster";
            let value: f64 = value.parse().unwrap_or_default();
            match name {
                "apiserver_request_total" if is_relevant => {
                    match label("verb") {
                        "LIST" => requests.lists += value,
                        "WATCH" => requests.watches += value,
                        _ => requests.others += value,
                    }
                    if label("code").starts_with(['4', '5']) {
                        requests.rejected += value;
                    }
                }
                "apiserver_longrunning_requests" if is_relevant && label("verb") == "WATCH" => {
                    requests.watches += value;
                    requests.open += value;
                }
                // Authentication and authorization failures are not included in the request counter.
                "authentication_attempts" if label("result") != "success" => {
                    requests.rejected += value;
                }
                "authorization_attempts_total" if label("result") != "allowed" => {
                    requests.rejected += value;
                }
                _ => {}
            }
        }
        requests
    }

    pub fn all(self) -> f64 {
        self.lists + self.watches + self.others
    }
}

/// Computes the difference between two snapshots. `open` is a gauge and keeps its later value.
impl Sub for Requests {
    type Output = Requests;

    fn sub(self, before: Requests) -> Requests {
        Requests {
            lists: self.lists - before.lists,
            watches: self.watches - before.watches,
            others: self.others - before.others,
            rejected: self.rejected - before.rejected,
            open: self.open,
        }
    }
}

/// Returns the value of a label. The value must not contain a quote.
fn label<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    labels.split("\",").find_map(|pair| {
        let (key, value) = pair.split_once("=\"")?;
        (key == name).then(|| value.trim_end_matches('"'))
    })
}

/// Counts the established connections to a loopback port, given the contents of `/proc/net/tcp`.
pub fn connections(table: &str, port: u16) -> usize {
    const ESTABLISHED: &str = "01";
    let local_address = format!("0100007F:{port:04X}");
    let is_established = |line: &&str| {
        let mut fields = line.split_whitespace().skip(1);
        fields.next() == Some(&local_address) && fields.nth(1) == Some(ESTABLISHED)
    };
    table.lines().filter(is_established).count()
}

/// Returns the minimum, median and maximum.
pub fn spread(mut values: Vec<f64>) -> Option<[f64; 3]> {
    values.sort_by(f64::total_cmp);
    let middle = values.get(values.len() / 2)?;
    Some([*values.first()?, *middle, *values.last()?])
}
