//! Counts the Pods' requests in the API server's audit log.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::File;
use std::io::{BufRead as _, BufReader};

use serde_json::Value;

use crate::support::api_server::ApiServer;

/// The requests of all Pods in one period.
#[derive(Debug, Default)]
pub struct Requests {
    /// The number of requests with each verb, resource and status code.
    counts: BTreeMap<(String, String, u64), usize>,
    /// The Pods that have listed EndpointSlices, or had an open watch of them.
    slice_readers: BTreeSet<String>,
}

impl Requests {
    fn count(&self, matches: impl Fn(&str, &str) -> bool) -> usize {
        let counts = self.counts.iter();
        let matching = counts.filter(|((verb, resource, _), _)| matches(verb, resource));
        matching.map(|(_, count)| count).sum()
    }

    pub fn total(&self) -> usize {
        self.count(|_, _| true)
    }

    pub fn watches(&self) -> usize {
        self.count(|verb, _| verb == "watch")
    }

    /// Returns the number of writes to the state and the reports, including conflicts and rejected writes.
    pub fn writes(&self) -> usize {
        self.count(|verb, resource| {
            resource == "configmaps" && !["get", "list", "watch"].contains(&verb)
        })
    }

    pub fn events(&self) -> usize {
        self.count(|_, resource| resource == "events")
    }

    pub fn slice_readers(&self) -> usize {
        self.slice_readers.len()
    }
}

impl fmt::Display for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ((verb, resource, code), count) in &self.counts {
            write!(f, "{count} {verb} {resource} ({code}), ")?;
        }
        write!(f, "{} Pods read EndpointSlices", self.slice_readers())
    }
}

/// A reader that follows the audit log.
pub struct AuditLog {
    reader: BufReader<File>,
    /// The last line, until it is complete.
    line: Vec<u8>,
    /// The Pod of each open watch of EndpointSlices, by the ID of the request.
    slice_watches: BTreeMap<String, String>,
    requests: Requests,
}

impl AuditLog {
    pub fn open(server: &ApiServer) -> AuditLog {
        AuditLog {
            reader: BufReader::new(File::open(server.audit_log()).expect("the audit log")),
            line: Vec::new(),
            slice_watches: BTreeMap::new(),
            requests: Requests::default(),
        }
    }

    /// Reads the new entries, and returns the requests of the current period.
    pub fn read(&mut self) -> &Requests {
        loop {
            let read = self.reader.read_until(b'\n', &mut self.line);
            read.expect("the audit log is readable");
            if !self.line.ends_with(b"\n") {
                return &self.requests;
            }
            let event = serde_json::from_slice(&std::mem::take(&mut self.line));
            self.record(&event.expect("JSON"));
        }
    }

    /// Returns the requests of the current period, and begins the next one.
    pub fn take(&mut self) -> Requests {
        self.read();
        let next = Requests {
            counts: BTreeMap::new(),
            slice_readers: self.slice_watches.values().cloned().collect(),
        };
        std::mem::replace(&mut self.requests, next)
    }

    fn record(&mut self, event: &Value) {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (verb, resource) = (text(&event["verb"]), text(&event["objectRef"]["resource"]));
        let id = text(&event["auditID"]);
        // A watch has one entry for its start, and one for its end.
        if verb == "watch" && event["stage"] != "ResponseStarted" {
            self.slice_watches.remove(&id);
            return;
        }
        if resource == "endpointslices" {
            let pod = &event["user"]["extra"]["authentication.kubernetes.io/pod-name"][0];
            let pod = pod.as_str().expect("the token names its Pod");
            if verb == "watch" {
                self.slice_watches.insert(id, pod.to_owned());
            }
            self.requests.slice_readers.insert(pod.to_owned());
        }
        let code = event["responseStatus"]["code"].as_u64().unwrap_or_default();
        let count = self.requests.counts.entry((verb, resource, code));
        *count.or_default() += 1;
    }
}
