//! Owns how figures are read from what the API server and the kernel write. Never asks either of them.

use std::ops::Sub;

/// What the API server has been asked for, by kind.
#[derive(Debug, Default, Clone, Copy, PartialEq)]
pub struct Requests {
    pub lists: f64,
    /// Those that have ended and those that are open: it counts a watch at its end.
    pub watches: f64,
    pub others: f64,
    /// Those that got an error instead, such as 403 or 429.
    pub refused: f64,
    /// The watches that are open.
    pub open: f64,
}

/// What supervisors ask for in namespaces. Most of what the API server asks itself for is something else, or is in none.
const RESOURCES: [&str; 4] = ["pods", "endpointslices", "configmaps", "events"];
/// What they ask for beside that: what they may do.
const REVIEWS: &str = "selfsubjectaccessreviews";

impl Requests {
    /// From the text of `/metrics`.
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
            let is_ours =
                resource == REVIEWS || RESOURCES.contains(&resource) && label("scope") != "cluster";
            let value: f64 = value.parse().unwrap_or_default();
            match name {
                "apiserver_request_total" if is_ours => {
                    match label("verb") {
                        "LIST" => requests.lists += value,
                        "WATCH" => requests.watches += value,
                        _ => requests.others += value,
                    }
                    if label("code").starts_with(['4', '5']) {
                        requests.refused += value;
                    }
                }
                "apiserver_longrunning_requests" if is_ours && label("verb") == "WATCH" => {
                    requests.watches += value;
                    requests.open += value;
                }
                // Whom it does not know, and who has no right, is not among the requests.
                "authentication_attempts" if label("result") != "success" => {
                    requests.refused += value;
                }
                "authorization_attempts_total" if label("result") != "allowed" => {
                    requests.refused += value;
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

/// What has come since; the open watches stay what they are.
impl Sub for Requests {
    type Output = Requests;

    fn sub(self, before: Requests) -> Requests {
        Requests {
            lists: self.lists - before.lists,
            watches: self.watches - before.watches,
            others: self.others - before.others,
            refused: self.refused - before.refused,
            open: self.open,
        }
    }
}

/// The value of a label. None of those that are asked for has a quote in it.
fn label<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    labels.split("\",").find_map(|pair| {
        let (its_name, value) = pair.split_once("=\"")?;
        (its_name == name).then(|| value.trim_end_matches('"'))
    })
}

/// How many connections somebody has to a port of the loopback, from `/proc/net/tcp`.
pub fn connections(table: &str, port: u16) -> usize {
    const ESTABLISHED: &str = "01";
    let place = format!("0100007F:{port:04X}");
    let is_one = |line: &&str| {
        let mut fields = line.split_whitespace().skip(1);
        fields.next() == Some(&place) && fields.nth(1) == Some(ESTABLISHED)
    };
    table.lines().filter(is_one).count()
}

/// The first, the one in the middle, and the last.
pub fn spread(mut values: Vec<f64>) -> Option<[f64; 3]> {
    values.sort_by(f64::total_cmp);
    let middle = values.get(values.len() / 2)?;
    Some([*values.first()?, *middle, *values.last()?])
}
