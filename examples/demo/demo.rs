//! The demo program: a small HTTP server that does not depend on kubesup.
//!
//! ```text
//! demo serve ADDRESS CONFIG_FILE   serve / and /health, and reload the configuration on /reload
//! demo check CONFIG_FILE           exit with 0 if the configuration is valid
//! demo get ADDRESS PATH            print the response and exit with 0 on HTTP 200 (replaces curl in hooks)
//! ```
//!
//! The program uses only the standard library, so `rustc` can build it and its image needs only one file.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::disallowed_macros,
    reason = "a standalone command-line program"
)]

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The read and write timeout for connections.
const TIMEOUT: Duration = Duration::from_secs(5);

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let outcome = match words.as_slice() {
        ["serve", address, file] => serve(address, file),
        ["check", file] => read(file).map(drop),
        ["get", address, path] => get(address, path),
        _ => Err(
            "usage: demo serve ADDRESS CONFIG_FILE | check CONFIG_FILE | get ADDRESS PATH"
                .to_owned(),
        ),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("demo: {error}");
            ExitCode::FAILURE
        }
    }
}

type Config = BTreeMap<String, String>;

/// Reads lines of the form `name = value`. Lines that start with `#` are comments.
fn read(file: &str) -> Result<Config, String> {
    let text = fs::read_to_string(file).map_err(|error| format!("cannot read {file}: {error}"))?;
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| match line.split_once('=') {
            Some((name, value)) => Ok((name.trim().to_owned(), value.trim().to_owned())),
            None => Err(format!(
                "invalid line {line:?} in {file}: expected `name = value`"
            )),
        })
        .collect()
}

fn serve(address: &str, file: &str) -> Result<(), String> {
    let config = read(file)?;
    let listener = TcpListener::bind(address)
        .map_err(|error| format!("cannot listen on {address}: {error}"))?;
    println!("demo: serving http://{address}/");
    let config = Arc::new(Mutex::new(config));
    for stream in listener.incoming().flatten() {
        let (file, config) = (file.to_owned(), Arc::clone(&config));
        // Use one thread for each connection so that a slow client cannot delay the health check.
        std::thread::spawn(move || {
            // Ignore clients that disconnect.
            let _ = handle_connection(stream, &file, &config);
        });
    }
    Ok(())
}

fn handle_connection(mut stream: TcpStream, file: &str, config: &Mutex<Config>) -> io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let mut lines = BufReader::new(&stream).take(8192).lines();
    let first = lines.next().transpose()?.unwrap_or_default();
    // Read the remaining headers, because closing with unread data resets the connection.
    while lines
        .next()
        .transpose()?
        .is_some_and(|line| !line.is_empty())
    {}
    let mut words = first.split(' ').skip(1);
    let (status, body) = match words.next() {
        Some("/health") => ("200 OK", "ok\n".to_owned()),
        Some("/reload") => match read(file) {
            Ok(new) => {
                let text = page(&new);
                *config.lock().unwrap_or_else(PoisonError::into_inner) = new;
                println!("demo: configuration reloaded");
                ("200 OK", text)
            }
            Err(error) => ("500 Internal Server Error", format!("{error}\n")),
        },
        Some("/") => (
            "200 OK",
            page(&config.lock().unwrap_or_else(PoisonError::into_inner)),
        ),
        _ => ("404 Not Found", "not found\n".to_owned()),
    };
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
}

fn page(config: &Config) -> String {
    let value = |name: &str| config.get(name).map_or("", String::as_str);
    format!(
        "{} from {}\npeers: {}\n",
        value("greeting"),
        value("pod"),
        value("peers")
    )
}

fn get(address: &str, path: &str) -> Result<(), String> {
    let fetch = || -> io::Result<String> {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        write!(
            stream,
            "GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n"
        )?;
        let mut text = String::new();
        stream.read_to_string(&mut text)?;
        Ok(text)
    };
    let text = fetch().map_err(|error| format!("http://{address}{path}: {error}"))?;
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    print!("{body}");
    if head.split(' ').nth(1) == Some("200") {
        Ok(())
    } else {
        Err(format!(
            "http://{address}{path}: {}",
            head.lines().next().unwrap_or("no response")
        ))
    }
}
