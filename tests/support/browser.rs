//! Controls headless Chromium through the `WebDriver` protocol (JSON over HTTP) to test kubesup's web page.
#![expect(
    clippy::disallowed_methods,
    reason = "the driver is a child of the test, not of kubesup"
)]

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::pipe_reader::PipeReader;
use super::{WAIT_TIMEOUT, repository, wait_for, wait_until};

/// The timeout of one command. On a busy machine, an accessibility check exceeds the driver's default of 30 seconds.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(180);

/// The paths of the tools that `tests/tools/browser.sh` installs.
struct BrowserTools {
    programs: PathBuf,
    axe: PathBuf,
}

fn browser_tools() -> &'static BrowserTools {
    static TOOLS: OnceLock<BrowserTools> = OnceLock::new();
    TOOLS.get_or_init(|| {
        let script = repository().join("tests/tools/browser.sh");
        let browser_tools = Command::new(script)
            .stderr(Stdio::inherit())
            .output()
            .expect("bash");
        assert!(
            browser_tools.status.success(),
            "cannot install the browser; see the output above"
        );
        let text = String::from_utf8(browser_tools.stdout).expect("paths");
        let mut lines = text.lines().map(PathBuf::from);
        let mut next = || lines.next().expect("a path");
        BrowserTools {
            programs: next(),
            axe: next(),
        }
    })
}

/// A browser window. Dropping the value terminates the browser.
pub struct Browser {
    driver: Child,
    address: String,
    session: String,
    /// The browser's home and temporary directory.
    _home: TempDir,
    /// Allows one browser at a time, because each uses about 300 MB and few CPUs are available.
    _lock: MutexGuard<'static, ()>,
}

/// A window size that is wide enough for two columns.
pub const WIDE: (u32, u32) = (1200, 800);
/// The window size of a phone.
const PHONE: (u32, u32) = (390, 800);

impl Browser {
    /// Starts a browser and opens the page at `address`.
    pub fn at(address: &str) -> Browser {
        static LOCK: Mutex<()> = Mutex::new(());
        let guard = LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        let BrowserTools { programs, .. } = browser_tools();
        let dir = tempfile::tempdir().expect("a directory");
        let home = dir.path().to_owned();
        let start = || {
            let mut driver = Command::new(programs.join("chromedriver"))
                .arg("--port=0")
                .env("HOME", &home)
                .env("TMPDIR", &home)
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .process_group(0)
                .spawn()
                .expect("chromedriver");
            let output = PipeReader::collect(driver.stdout.take().expect("a pipe"));
            (driver, output)
        };
        let (driver, mut output) = start();
        let mut browser = Browser {
            driver,
            address: String::new(),
            session: String::new(),
            _home: dir,
            _lock: guard,
        };
        let port = wait_for("the driver is listening", WAIT_TIMEOUT, || {
            let text = output.text();
            // The driver picks a port that is free for IPv6, and exits if that port is in use for IPv4.
            if text.contains("port not available") {
                browser.driver.wait().expect("an exit status");
                (browser.driver, output) = start();
            }
            let port = text.split("successfully on port ").nth(1);
            let port = port.and_then(|rest| rest.split('.').next()?.parse::<u16>().ok());
            port.ok_or(text)
        });
        browser.address = format!("127.0.0.1:{port}");
        // The sandbox does not work as root or in a container, and the page is trusted. Some containers have very
        // little shared memory.
        let options = json!({
            "binary": programs.join("chromium-headless-shell"),
            "args": ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars"],
        });
        let capabilities = json!({
            "goog:chromeOptions": options,
            "goog:loggingPrefs": {"browser": "ALL"},
            "timeouts": {"script": COMMAND_TIMEOUT.as_secs() * 1000},
        });
        let session = browser.send_command(
            "POST",
            "/session",
            &json!({"capabilities": {"alwaysMatch": capabilities}}),
        );
        let session = session["sessionId"].as_str().expect("a session");
        session.clone_into(&mut browser.session);
        browser.resize(WIDE);
        browser.visit(address);
        browser
    }

    /// Opens the page at `address`.
    pub fn visit(&self, address: &str) {
        self.session_command("/url", &json!({"url": format!("http://{address}/")}));
    }

    /// Sends a `WebDriver` command and returns its value.
    fn send_command(&self, method: &str, path: &str, body: &Value) -> Value {
        let response = exchange(&self.address, method, path, &body.to_string());
        let response = response.unwrap_or_else(|error| panic!("{method} {path}: {error}"));
        assert!(
            response["value"]["error"].is_null(),
            "{method} {path}: {}",
            response["value"]["message"]
        );
        response["value"].clone()
    }

    fn session_command(&self, path: &str, body: &Value) -> Value {
        self.send_command("POST", &format!("/session/{}{path}", self.session), body)
    }

    fn devtools(&self, command: &str, parameters: &Value) -> Value {
        self.session_command(
            "/goog/cdp/execute",
            &json!({"cmd": command, "params": parameters}),
        )
    }

    /// Runs a JavaScript function body in the page and returns the result.
    pub fn run(&self, script: &str) -> Value {
        self.session_command("/execute/sync", &json!({"script": script, "args": []}))
    }

    /// Returns the visible text of the first element that matches `selector`. Use `body` for the whole page.
    pub fn text(&self, selector: &str) -> String {
        let script = format!(
            "const node = document.querySelector({selector:?}); return node?.checkVisibility() ? node.innerText : ''"
        );
        self.run(&script).as_str().expect("a string").to_owned()
    }

    /// Waits until the text of `selector` contains `part`.
    pub fn wait_text(&self, selector: &str, part: &str) -> String {
        wait_until(
            &format!("{selector} contains {part:?}"),
            || self.text(selector),
            |text| text.contains(part),
        )
    }

    /// Clicks the first element that matches `selector`.
    pub fn click(&self, selector: &str) {
        self.run(&format!("document.querySelector({selector:?}).click()"));
    }

    /// Returns whether the page needs no horizontal scrolling on a phone. Leaves the window at that size.
    pub fn fits_phone(&self) -> bool {
        self.resize(PHONE);
        self.run("return document.documentElement.scrollWidth") == PHONE.0
    }

    /// Types into the focused element. `\u{e004}` is Tab and `\u{e007}` is Enter.
    pub fn press(&self, keys: &str) {
        let key = |key: char| {
            ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key.to_string()}))
        };
        let actions: Vec<Value> = keys.chars().flat_map(key).collect();
        let keyboard = json!({"type": "key", "id": "keyboard", "actions": actions});
        self.session_command("/actions", &json!({"actions": [keyboard]}));
    }

    pub fn reload(&self) {
        self.session_command("/refresh", &json!({}));
    }

    pub fn resize(&self, (width, height): (u32, u32)) {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", &size);
    }

    /// Emulates the system color scheme `light` or `dark`.
    pub fn prefer(&self, scheme: &str) {
        let feature = json!({"name": "prefers-color-scheme", "value": scheme});
        self.devtools(
            "Emulation.setEmulatedMedia",
            &json!({"features": [feature]}),
        );
    }

    /// Returns a screenshot in the format `webp` or `png`.
    pub fn screenshot(&self, format: &str) -> Vec<u8> {
        let format = json!({"format": format, "quality": 90});
        let screenshot = self.devtools("Page.captureScreenshot", &format);
        let screenshot = screenshot["data"].as_str().expect("a screenshot");
        STANDARD.decode(screenshot).expect("base64")
    }

    /// Returns the accessibility rules that axe-core reports as violated, with the affected elements.
    pub fn accessibility_violations(&self) -> Value {
        let axe = std::fs::read_to_string(&browser_tools().axe).expect("axe-core");
        self.run(&format!("{axe}\nwindow.axe = axe;"));
        let script = "const done = arguments[0];
            axe.run({resultTypes: ['violations']}).then(found => done(found.violations.map(rule => [rule.help, rule.nodes.map(node => node.html)])), error => done(String(error)));";
        self.session_command("/execute/async", &json!({"script": script, "args": []}))
    }

    /// Returns the browser's log messages since the last call: script errors, content security policy violations and
    /// error responses.
    pub fn console_errors(&self) -> Vec<String> {
        let log = self.session_command("/se/log", &json!({"type": "browser"}));
        let lines = log.as_array().expect("a list").iter();
        lines
            .map(|line| line["message"].as_str().unwrap_or_default().to_owned())
            .collect()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if !self.session.is_empty() {
            let session = format!("/session/{}", self.session);
            let _ = exchange(&self.address, "DELETE", &session, "{}");
        }
        // If the browser is still running, it is in the driver's process group.
        if let Some(group) = i32::try_from(self.driver.id()).ok().and_then(Pid::from_raw) {
            let _ = kill_process_group(group, Signal::KILL);
        }
        let _ = self.driver.wait();
    }
}

/// Sends one HTTP request. The driver ignores `Connection: close`, so `Content-Length` delimits the response.
fn exchange(address: &str, method: &str, path: &str, body: &str) -> std::io::Result<Value> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(COMMAND_TIMEOUT))?;
    let length = body.len();
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
    )?;
    let mut response = BufReader::new(stream);
    let mut length = 0;
    loop {
        let mut line = String::new();
        response.read_line(&mut line)?;
        let line = line.trim_end().to_ascii_lowercase();
        if line.is_empty() {
            break;
        }
        if let Some(number) = line.strip_prefix("content-length:") {
            length = number.trim().parse().map_err(std::io::Error::other)?;
        }
    }
    let mut body = vec![0; length];
    response.read_exact(&mut body)?;
    Ok(serde_json::from_slice(&body)?)
}
