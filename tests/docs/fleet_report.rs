//! Tests the parsing and reporting code of `make fleet` without running supervisors.

#[path = "../benches/fleet/bounds.rs"]
#[expect(dead_code, reason = "these tests do not query the host's limits")]
mod bounds;
#[path = "../benches/fleet/counts.rs"]
mod counts;
#[path = "../benches/fleet/table.rs"]
mod table;

use bounds::Machine;
use counts::{Requests, connections, spread};
use table::{Measurement, Table};

#[test]
fn counts_requests_by_kind_excluding_cluster_wide_lists() {
    let total = |verb: &str, resource: &str, scope: &str, code: u16, count: u32| {
        format!(
            "apiserver_request_total{{code=\"{code}\",component=\"apiserver\",dry_run=\"\",group=\"\",resource=\"{resource}\",\
             scope=\"{scope}\",subresource=\"\",verb=\"{verb}\",version=\"v1\"}} {count}\n"
        )
    };
    let metrics = [
        "# TYPE apiserver_request_total counter\n".to_owned(),
        total("LIST", "pods", "resource", 200, 3),
        total("LIST", "pods", "resource", 429, 2),
        total("LIST", "pods", "cluster", 200, 100),
        total("WATCH", "configmaps", "resource", 200, 4),
        total("GET", "leases", "resource", 200, 50),
        total("PATCH", "configmaps", "resource", 200, 1),
        total("POST", "selfsubjectaccessreviews", "cluster", 201, 1),
        "authentication_attempts{result=\"success\"} 90\n".to_owned(),
        "authentication_attempts{result=\"failure\"} 1\n".to_owned(),
        "authorization_attempts_total{result=\"allowed\"} 90\n".to_owned(),
        "authorization_attempts_total{result=\"no-opinion\"} 3\n".to_owned(),
        "apiserver_longrunning_requests{component=\"apiserver\",group=\"\",resource=\"configmaps\",scope=\"resource\",subresource=\"\",\
         verb=\"WATCH\",version=\"v1\"} 7\n"
            .to_owned(),
        "process_open_fds 41\n".to_owned(),
    ]
    .concat();
    let requests = Requests::read(&metrics);
    let expected = Requests {
        lists: 5.0,
        watches: 11.0,
        others: 2.0,
        rejected: 6.0,
        open: 7.0,
    };
    assert_eq!((requests, requests.all()), (expected, 18.0));
    let since = requests - Requests::read(&total("LIST", "pods", "resource", 200, 3));
    assert_eq!((since.lists, since.open), (2.0, 7.0));
}

#[test]
fn counts_established_server_side_connections() {
    let table = "  sl  local_address rem_address   st tx_queue rx_queue\n\
        0: 0100007F:1F90 00000000:0000 0A 00000000:00000000\n\
        1: 0100007F:1F90 0100007F:C001 01 00000000:00000000\n\
        2: 0100007F:C001 0100007F:1F90 01 00000000:00000000\n\
        3: 0100007F:1F90 0100007F:C002 06 00000000:00000000\n";
    assert_eq!(connections(table, 8080), 1);
}

#[test]
fn spread_returns_minimum_median_and_maximum() {
    assert_eq!(spread(vec![5.0, 1.0, 9.0, 2.0, 3.0]), Some([1.0, 3.0, 9.0]));
    assert_eq!(spread(vec![]), None);
}

#[test]
fn table_shows_baseline_results_and_missed_budgets() {
    let column = |time: f64, memory: f64, ready: f64, fresh: f64| {
        vec![
            Measurement::new("start", "s", time).each("ms", 1000.0),
            Measurement::new("memory", "MiB", memory)
                .each_above_baseline("KiB", 1024.0)
                .derived_at_most(400.0),
            Measurement::new("ready", "s", ready).derived_at_most(2.0),
            Measurement::new("fresh", "s", fresh).at_most(5.0),
        ]
    };
    let mut table = Table {
        supervisors: 100,
        baseline: column(0.05, 300.0, 4.0, f64::NAN),
        columns: vec![
            ("no HTTP", column(1.5, 325.0, 6.0, 2.0)),
            ("HTTP", column(2.0, 350.0, 6.0, 2.25)),
        ],
    };
    let expected = "| metric | baseline | 100, no HTTP | ratio, or each | 100, HTTP | ratio, or each | budget | |
|---|---|---|---|---|---|---|---|
| start | 0.05 s | 1.50 s | 15 ms | 2 s | 20 ms | – | |
| memory | 300 MiB | 325 MiB | 256 KiB | 350 MiB | 512 KiB | 400 KiB | MISSED |
| ready | 4 s | 6 s | 1.50 times | 6 s | 1.50 times | 2 times | met |
| fresh | – | 2 s | – | 2.25 s | – | 5 s | met |
";
    assert_eq!(table.to_string(), expected);
    assert_eq!(table.missed_budgets(), 1);
    table.columns.pop();
    assert_eq!(table.missed_budgets(), 0);
}

#[test]
fn insufficient_host_limits_are_reported_with_fix() {
    let machine = Machine {
        descriptors: 20_000,
        processes: 32_768,
        inotify_instances: 128,
        available_kib: 8 * 1024 * 1024,
    };
    assert_eq!(machine.shortages(100), Vec::<String>::new());
    let lacks = machine.shortages(1000);
    assert_eq!(
        lacks,
        [
            "1000 supervisors need 1010 inotify instances (fs.inotify.max_user_instances), but the host has 128; \
             raise the limit or use a smaller N"
        ]
    );
}
