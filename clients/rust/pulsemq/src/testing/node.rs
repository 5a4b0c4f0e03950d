//! Finding the test broker's binary, and running one node.

use std::collections::{BTreeMap, HashSet};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use std::{env, fs, io, thread};

use serde_json::Value;

use crate::waiting::random;

pub const START_TIMEOUT: Duration = Duration::from_secs(60);
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

const SMALL: [&str; 8] = [
    "broker.shards=1",
    "broker.reactors=1",
    "broker.pin-threads=false",
    "kafka.port=off",
    "memory.limit=256MiB",
    "storage.journal-size=16MiB",
    "storage.journal-file-size=4MiB",
    "topics.queue-backoff=0s",
];

pub fn find_program() -> PathBuf {
    let chosen = env::var_os("PULSEMQ_BIN").filter(|path| !path.is_empty()).map(PathBuf::from);
    chosen.unwrap_or_else(|| pulsemq_test_broker::path().unwrap_or(Path::new("pulsemq")).into())
}

/// Picks ports below the ephemeral range, where an outgoing connection cannot take them.
pub fn free_addresses(count: usize) -> io::Result<Vec<String>> {
    let mut addresses = HashSet::new();
    while addresses.len() < count {
        let address = format!("127.0.0.1:{}", 10_000 + random() % 22_000);
        match TcpListener::bind(&address) {
            Ok(_) => _ = addresses.insert(address),
            Err(e) if e.kind() == io::ErrorKind::AddrInUse => {}
            Err(e) => return Err(e),
        }
    }
    Ok(addresses.into_iter().collect())
}

/// A broker process. It keeps its address and data across restarts.
#[derive(Default)]
pub struct Node {
    pub program: PathBuf,
    pub data: PathBuf,
    pub settings: Vec<String>,
    pub address: String,
    pub admin_address: String,
    pub process: Option<Child>,
}

impl Node {
    /// Starts the process without waiting, because the nodes of a cluster wait for each other.
    pub fn launch(&mut self) -> io::Result<()> {
        let settings = SMALL.into_iter().chain(self.settings.iter().map(String::as_str));
        let last_by_key: BTreeMap<_, _> = settings.map(|s| (s.split('=').next(), s)).collect();
        let process = Command::new(&self.program)
            .env_clear() // the broker would read PULSEMQ_ variables as settings
            .envs(env::var_os("PATH").map(|path| ("PATH", path)))
            .args(["--listen", &self.address, "--admin=127.0.0.1:0", "--data-dir"])
            .arg(&self.data)
            .args(last_by_key.values().map(|setting| format!("--set={setting}")))
            .stderr(fs::File::create(self.data.with_extension("log"))?)
            .spawn();
        self.process = Some(process.map_err(|e| {
            let advice = "the packaged crate includes a broker for Linux and macOS; \
                          otherwise put pulsemq on the PATH or set PULSEMQ_BIN";
            io::Error::new(e.kind(), format!("cannot run {:?}: {e}; {advice}", self.program))
        })?);
        Ok(())
    }

    pub fn wait_until_ready(&mut self) -> io::Result<()> {
        let began = Instant::now();
        loop {
            let running = self.process.as_mut().is_some_and(|p| matches!(p.try_wait(), Ok(None)));
            let log = fs::read(self.data.with_extension("log"))?;
            let log = String::from_utf8_lossy(&log);
            if let Some(line) = log.lines().find(|line| line.contains("\"ready\""))
                && let Ok(ready) = serde_json::from_str::<Value>(line)
            {
                let field = |name| ready[name].as_str().unwrap_or_default().to_owned();
                (self.address, self.admin_address) = (field("address"), field("admin"));
                return Ok(());
            }
            if !running || began.elapsed() > START_TIMEOUT {
                return Err(io::Error::other(format!("the broker did not start: {log}")));
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            _ = (process.kill(), process.wait());
        }
    }
}
