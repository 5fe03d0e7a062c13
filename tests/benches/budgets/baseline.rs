//! Baselines: minimal single-threaded programs that each do one task with the same crates as kubesup, in a separate
//! process.

use std::fs;
use std::io::Write as _;
use std::process::{Child, Command, Stdio};

use futures::StreamExt as _;
use handlebars::Handlebars;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, Config, config::KubeConfigOptions, config::Kubeconfig};
use serde_json::{Value, json};

/// A running baseline process. Dropping the value kills the process.
pub struct BaselineProcess(Child);

impl BaselineProcess {
    pub fn start(arguments: &[&str]) -> BaselineProcess {
        let program = std::env::current_exe().expect("the current executable");
        let child = Command::new(program)
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn();
        BaselineProcess(child.expect("a process"))
    }

    /// Returns the first line of output, which signals readiness and can contain the listen address.
    pub fn first_line(&mut self) -> String {
        use std::io::BufRead as _;
        let mut line = String::new();
        let mut stdout = std::io::BufReader::new(self.0.stdout.as_mut().expect("a pipe"));
        stdout.read_line(&mut line).expect("a line");
        line.trim().to_owned()
    }
}

impl Drop for BaselineProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn block_on<F: Future>(future: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.expect("a runtime").block_on(future)
}

/// Serves the contents of a file at `/services`.
pub fn axum(body: &str) {
    let body = axum::body::Bytes::from(fs::read(body).expect("a body"));
    let handler = move || {
        let body = body.clone();
        async move { ([(http::header::CONTENT_TYPE, "application/json")], body) }
    };
    block_on(async {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port");
        println!("{}", listener.local_addr().expect("an address"));
        std::io::stdout().flush().expect("stdout");
        let router = axum::Router::new().route("/services", axum::routing::get(handler));
        axum::serve(listener, router)
            .await
            .expect("the server runs");
    });
}

/// Renders one key of a ConfigMap after each change.
pub fn watch_config_map(arguments: &[&str]) {
    watch(
        arguments,
        "{{{cfg.number}}}",
        |object: ConfigMap| json!({"cfg": object.data}),
    );
}

/// Renders the addresses in an EndpointSlice after each change.
pub fn watch_slice(arguments: &[&str]) {
    let template = "{{#each ips}}server {{this}}:{{../ports.[0].port}};\n{{/each}}";
    watch(arguments, template, |slice: EndpointSlice| {
        let ips: Vec<_> = slice
            .endpoints
            .iter()
            .flatten()
            .map(|endpoint| &endpoint.addresses[0])
            .collect();
        json!({"ips": ips, "ports": slice.ports})
    });
}

/// Watches one object, renders it and writes the file. The arguments are `KUBECONFIG NAMESPACE NAME FILE FIFO`.
fn watch<K>(arguments: &[&str], template: &str, context: fn(K) -> Value)
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    K: Clone + std::fmt::Debug + serde::de::DeserializeOwned + Send + 'static,
{
    let [kubeconfig, namespace, name, file, fifo] = arguments else {
        panic!("expected five arguments");
    };
    block_on(async {
        let kubeconfig = Kubeconfig::read_from(kubeconfig).expect("a kubeconfig");
        let config =
            Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await;
        let client = Client::try_from(config.expect("a configuration")).expect("a client");
        let selected = watcher::Config::default().fields(&format!("metadata.name={name}"));
        let stream = watcher(Api::<K>::namespaced(client, namespace), selected);
        let mut objects = Box::pin(stream.applied_objects());
        let handlebars = Handlebars::new();
        let mut fifo = fs::OpenOptions::new()
            .write(true)
            .open(fifo)
            .expect("the FIFO opens");
        println!("watching");
        std::io::stdout().flush().expect("stdout");
        while let Some(object) = objects.next().await {
            let object = object.expect("an object");
            let text = handlebars.render_template(template, &context(object));
            let temp_file = format!("{file}.part");
            fs::write(&temp_file, text.expect("a string")).expect("a file");
            fs::rename(&temp_file, file).expect("a file");
            fifo.write_all(b"x").expect("the FIFO is writable");
        }
    });
}
