//! Measures a good edit, a bad edit and a release in large groups that use `rollout: canary`.

mod cluster;
mod kubelet;
mod requests;

use std::fmt;
use std::thread::sleep;
use std::time::{Duration, Instant};

use self::cluster::{BAD_EDIT, Cluster};
use self::requests::Requests;
use super::table::format_value;
use crate::support::api_server::ApiServer;
use crate::support::audit::AUDITED_NAMESPACE;
use crate::support::namespace::Namespace;
use crate::support::package::TestDir;

/// The name that selects this part on the command line.
pub const NAME: &str = "canary";
/// The size of the largest group that is not large.
pub const MAX_SMALL_GROUP: usize = 200;

/// How long to observe the idle group. It is longer than the planner's lease and the interval between its surveys.
const IDLE_PERIOD: Duration = Duration::from_secs(30);

const MAX_EDIT_SECONDS: f64 = 90.0;
const MAX_WRITES: f64 = 3.0;
/// The traffic of one member in a good edit, as a multiple of that in the smallest group.
const MAX_TRAFFIC_GROWTH: f64 = 1.5;
/// The traffic of one member in a release, as a multiple of that in a good edit.
const MAX_RELEASE_TRAFFIC: f64 = 1.3;
/// The number of Pods that may read EndpointSlices in a release. Only the planner reads them, but each of the ten steps
/// of the release can replace it.
const MAX_PLANNERS: f64 = 10.0;

/// The cost of one operation, from its start until the group is idle again.
struct Cost {
    /// The seconds until `kubesup rollout status --wait` has exited.
    seconds: f64,
    requests: Requests,
    /// The kilobytes that each Pod has sent and received, in increasing order.
    traffic: Vec<f64>,
}

impl Cost {
    fn of(cluster: &Cluster<'_>, name: &str, operation: impl FnOnce(&Cluster<'_>)) -> Cost {
        eprintln!("  {name}");
        cluster.take_requests();
        cluster.take_traffic();
        let started_at = Instant::now();
        operation(cluster);
        let seconds = started_at.elapsed().as_secs_f64();
        cluster.wait_until_idle();
        let mut traffic: Vec<_> = (cluster.take_traffic().into_iter())
            .map(|bytes| float(bytes) / 1000.0)
            .collect();
        traffic.sort_by(f64::total_cmp);
        let cost = Cost {
            seconds,
            requests: cluster.take_requests(),
            traffic,
        };
        eprintln!(
            "    {seconds:.1} s, {:.0} kB, requests: {}",
            cost.total_traffic(),
            cost.requests
        );
        cost
    }

    fn total_traffic(&self) -> f64 {
        self.traffic.iter().sum()
    }

    fn median_traffic(&self) -> f64 {
        self.traffic[self.traffic.len() / 2]
    }

    fn max_traffic(&self) -> f64 {
        self.traffic[self.traffic.len() - 1]
    }
}

/// The results of one group.
struct Trial {
    members: usize,
    good_edit: Cost,
    idle: Cost,
    bad_edit: Cost,
    /// The number of Pods whose program was given the bad edit.
    harmed: usize,
    release: Cost,
}

impl Trial {
    fn run(members: usize) -> Trial {
        eprintln!("{members} members, canary");
        let (server, dir) = (ApiServer::start(), TestDir::new());
        let namespace = Namespace::named(&server, AUDITED_NAMESPACE.to_owned());
        let cluster = Cluster::new(&namespace, &dir, members);
        Cost::of(&cluster, "start", |cluster| {
            cluster.wait_for_pods();
            cluster.wait_for_rollout(0);
        });
        let good_edit = Cost::of(&cluster, "good edit", |cluster| {
            cluster.edit("good");
            cluster.wait_for_rollout(0);
            assert_eq!(cluster.pods_given("good"), members, "--wait was early");
        });
        let idle = Cost::of(&cluster, "idle", |_| sleep(IDLE_PERIOD));
        let bad_edit = Cost::of(&cluster, "bad edit", |cluster| {
            cluster.edit(BAD_EDIT);
            cluster.wait_for_rollout(1);
        });
        Cost::of(&cluster, "revert", |cluster| {
            cluster.edit("good");
            cluster.wait_for_rollout(0);
        });
        let release = Cost::of(&cluster, "release", |cluster| {
            cluster.release();
            cluster.wait_for_pods();
            cluster.wait_for_rollout(0);
        });
        assert_eq!(cluster.pods_given("good"), 2 * members, "old and new Pods");
        Trial {
            members,
            good_edit,
            idle,
            bad_edit,
            harmed: cluster.pods_given(BAD_EDIT),
            release,
        }
    }

    fn rows(&self, smallest: &Trial) -> Vec<Row> {
        let each = |total: f64| total / float(self.members);
        let traffic = |cost: &Cost| each(cost.total_traffic());
        let (good, bad, release) = (&self.good_edit, &self.bad_edit, &self.release);
        let growth = traffic(good) / (smallest.good_edit.total_traffic() / float(smallest.members));
        let release_share = traffic(release) / traffic(good);
        let requests = |cost: &Cost| each(float(cost.requests.total()));
        let writes = |cost: &Cost| each(float(cost.requests.writes()));
        let events = |cost: &Cost| float(cost.requests.events());
        let readers = float(release.requests.slice_readers());
        vec![
            Row::new("good edit: until `--wait` succeeds", "s", good.seconds)
                .at_most(MAX_EDIT_SECONDS),
            Row::new("… writes per member", "", writes(good)).at_most(MAX_WRITES),
            Row::new("… Events in total", "", events(good)),
            Row::new("… requests per member", "", requests(good)),
            Row::new("… traffic per member", "kB", traffic(good)),
            Row::new("… compared with the smallest group", "times", growth)
                .at_most(MAX_TRAFFIC_GROWTH),
            Row::new("… traffic of the median Pod", "kB", good.median_traffic()),
            Row::new("… traffic of the busiest Pod", "kB", good.max_traffic()),
            Row::new(
                "idle: requests, except renewed watches",
                "",
                float(self.idle.requests.total() - self.idle.requests.watches()),
            )
            .at_most(0.0),
            Row::new("bad edit: until `--wait` fails", "s", bad.seconds),
            Row::new("… Pods that were given the edit", "", float(self.harmed)).at_most(1.0),
            Row::new("… writes per member", "", writes(bad)),
            Row::new("… Events in total", "", events(bad)),
            Row::new("… traffic per member", "kB", traffic(bad)),
            Row::new("release: until `--wait` succeeds", "s", release.seconds),
            Row::new("… writes per member", "", writes(release)),
            Row::new("… traffic per member", "kB", traffic(release)),
            Row::new("… compared with a good edit", "times", release_share)
                .at_most(MAX_RELEASE_TRAFFIC),
            Row::new(
                "… traffic of the median Pod",
                "kB",
                release.median_traffic(),
            ),
            Row::new("… traffic of the busiest Pod", "kB", release.max_traffic()),
            Row::new("… Pods that read EndpointSlices", "", readers).at_most(MAX_PLANNERS),
        ]
    }
}

/// One measurement of one group.
struct Row {
    label: &'static str,
    unit: &'static str,
    value: f64,
    budget: Option<f64>,
}

impl Row {
    fn new(label: &'static str, unit: &'static str, value: f64) -> Row {
        Row {
            label,
            unit,
            value,
            budget: None,
        }
    }

    fn at_most(self, max: f64) -> Row {
        let budget = Some(max);
        Row { budget, ..self }
    }
}

/// The results, with one column for each size.
pub struct Results {
    columns: Vec<(usize, Vec<Row>)>,
}

impl Results {
    /// Measures groups with a quarter, a half and all of `members`. Skips the sizes that are not large.
    pub fn measure(members: usize) -> Results {
        // The largest group is the likeliest to fail, so it goes first.
        let sizes = [members, members / 2, members / 4].into_iter();
        let sizes = sizes.filter(|size| *size > MAX_SMALL_GROUP);
        let mut trials: Vec<Trial> = sizes.map(Trial::run).collect();
        trials.reverse();
        let columns = trials.iter().map(|it| (it.members, it.rows(&trials[0])));
        Results {
            columns: columns.collect(),
        }
    }

    /// Returns the number of rows in which any column misses the budget.
    pub fn missed_budgets(&self) -> usize {
        let rows = 0..self.columns[0].1.len();
        rows.filter(|row| !self.meets_budget(*row)).count()
    }

    fn meets_budget(&self, row: usize) -> bool {
        let mut cells = self.columns.iter().map(|(_, rows)| &rows[row]);
        cells.all(|cell| cell.budget.is_none_or(|max| cell.value <= max))
    }
}

impl fmt::Display for Results {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "| metric |")?;
        for (members, _) in &self.columns {
            write!(f, " {members} members |")?;
        }
        writeln!(f, " budget | |\n{}|", "|---".repeat(self.columns.len() + 3))?;
        for (index, row) in self.columns[0].1.iter().enumerate() {
            write!(f, "| {} |", row.label)?;
            for (_, rows) in &self.columns {
                write!(f, " {} |", format_value(rows[index].value, row.unit))?;
            }
            let verdict = if self.meets_budget(index) {
                "met"
            } else {
                "missed"
            };
            match row.budget {
                Some(max) => writeln!(f, " {} | {verdict} |", format_value(max, row.unit))?,
                None => writeln!(f, " – | |")?,
            }
        }
        Ok(())
    }
}

#[expect(clippy::cast_precision_loss, reason = "the counts are far below 2^52")]
fn float(count: usize) -> f64 {
    count as f64
}
