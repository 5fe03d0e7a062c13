//! Measures the throughput of `GET /services` over keep-alive connections, interleaved with a plain axum baseline.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::baseline::BaselineProcess;
use super::measure::{Budget, Row, median};
use crate::support::kubesup::Kubesup;
use crate::support::package::{TestDir, demo_package};

const CONNECTIONS: usize = 8;
/// The rounds are short, so that a change in the machine's speed affects both servers.
const ROUNDS: u32 = 51;
const ROUND: Duration = Duration::from_millis(150);

pub fn measure() -> Vec<Row> {
    let (package, local) = (demo_package(), TestDir::new());
    let kubesup = Kubesup::builder()
        .manifests(local.path())
        .package(package.path())
        .flag("--name", "demo")
        .start();
    kubesup.wait_ready();
    let body = kubesup.get("/services").1;
    let file = package.path().join("body");
    std::fs::write(&file, body).expect("a file");
    let mut bare = BaselineProcess::start(&["bare-axum", &file.display().to_string()]);
    let baseline_address = bare.first_line();
    let (mut ours, mut baseline_rates) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        ours.push(rate(kubesup.address()));
        baseline_rates.push(rate(&baseline_address));
    }
    vec![Row {
        label: "`GET /services`",
        measured: median(ours) / 1000.0,
        unit: "k/s",
        compared: Some((median(baseline_rates) / 1000.0, "same body from plain axum")),
        budget: Budget::AtLeastPartOfCompared(0.85),
    }]
}

/// Returns the number of requests per second.
fn rate(address: &str) -> f64 {
    let (stop, completed) = (AtomicBool::new(false), AtomicU64::new(0));
    let started_at = Instant::now();
    std::thread::scope(|scope| {
        for _ in 0..CONNECTIONS {
            scope.spawn(|| request_until(address, &stop, &completed));
        }
        std::thread::sleep(ROUND);
        stop.store(true, Ordering::Relaxed);
    });
    #[expect(
        clippy::cast_precision_loss,
        reason = "the rate does not need full precision"
    )]
    let completed = completed.load(Ordering::Relaxed) as f64;
    completed / started_at.elapsed().as_secs_f64()
}

fn request_until(address: &str, stop: &AtomicBool, completed: &AtomicU64) {
    let mut stream = TcpStream::connect(address).expect("a connection");
    stream.set_nodelay(true).expect("TCP_NODELAY is set");
    let mut buffer = vec![0; 64 * 1024];
    while !stop.load(Ordering::Relaxed) {
        stream
            .write_all(b"GET /services HTTP/1.1\r\nHost: localhost\r\n\r\n")
            .expect("the request is sent");
        let mut length = 0;
        loop {
            let read = stream.read(&mut buffer[length..]).expect("a response");
            assert!(read > 0, "the server closed the connection");
            length += read;
            if is_complete(&buffer[..length]) {
                break;
            }
        }
        completed.fetch_add(1, Ordering::Relaxed);
    }
}

fn is_complete(response: &[u8]) -> bool {
    let Some(head) = response.windows(4).position(|four| four == b"\r\n\r\n") else {
        return false;
    };
    let text = String::from_utf8_lossy(&response[..head]).to_ascii_lowercase();
    assert!(text.starts_with("http/1.1 200"), "{text}");
    let length = text.split("content-length: ").nth(1).expect("a length");
    let length: usize = length
        .lines()
        .next()
        .expect("a line")
        .trim()
        .parse()
        .expect("a number");
    response.len() >= head + 4 + length
}
