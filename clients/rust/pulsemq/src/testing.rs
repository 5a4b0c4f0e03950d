//! Helpers for testing programs that use PulseMQ.

use std::io::{self, BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::{env, fs, thread};

use bytes::Bytes;

use crate::waiting::{Watched, random};
use crate::{Durability, Message, Record, Result, Sender, Stored};

const SMALL: [&str; 7] = [
    "broker.shards=1",
    "broker.reactors=1",
    "broker.pin-threads=false",
    "kafka.port=off",
    "memory.limit=256MiB",
    "storage.journal-size=16MiB",
    "storage.journal-file-size=4MiB",
];

/// A broker on a free loopback port. Dropping it kills the broker and deletes its data.
pub struct Broker {
    process: Child,
    directory: PathBuf,
    address: String,
}

impl Broker {
    /// Starts an empty broker from `$PULSEMQ_BIN`, or from `pulsemq` on the `PATH`, and blocks until
    /// it is ready. Each setting has the form `memory.limit=1GiB`.
    pub fn start(settings: &[&str]) -> io::Result<Self> {
        let directory = env::temp_dir().join(format!("pulsemq-{:016x}", random()));
        let process = Command::new(env::var_os("PULSEMQ_BIN").unwrap_or("pulsemq".into()))
            .env_clear() // the broker would read PULSEMQ_ variables as settings
            .envs(env::var_os("PATH").map(|path| ("PATH", path)))
            .args(["--listen=127.0.0.1:0", "--admin=127.0.0.1:0", "--data-dir"])
            .arg(&directory)
            .args(SMALL.iter().chain(settings).map(|setting| format!("--set={setting}")))
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|e| {
                io::Error::new(e.kind(), format!("{e}; put pulsemq on the PATH or set PULSEMQ_BIN"))
            })?;
        let mut broker = Self { process, directory, address: String::new() };
        let log = broker.process.stderr.take().expect("the log is piped");
        let (mut lines, mut seen) = (BufReader::new(log).lines(), String::new());
        for line in lines.by_ref() {
            let line = line?;
            if line.contains("\"ready\"")
                && let Some((_, rest)) = line.split_once("\"address\":\"")
            {
                broker.address = rest.chars().take_while(|c| *c != '"').collect();
                thread::spawn(move || lines.map_while(io::Result::ok).count()); // keeps the pipe empty
                return Ok(broker);
            }
            seen += &line;
        }
        Err(io::Error::other(format!("the broker did not start: {seen}")))
    }

    /// Returns the `host:port` to pass to [`Client::connect`](crate::Client::connect).
    pub fn address(&self) -> &str {
        &self.address
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        _ = (self.process.kill(), self.process.wait(), fs::remove_dir_all(&self.directory));
    }
}

/// A [`Sender`] that keeps messages in memory. Clones share the same messages.
#[derive(Clone, Default)]
pub struct Recorder(Arc<Watched<Vec<Record>>>);

impl Recorder {
    /// Returns the messages that have been sent, in order. Their attributes appear as headers.
    pub fn records(&self) -> Vec<Record> {
        self.0.lock().clone()
    }
}

impl Sender for Recorder {
    async fn send(&self, mut m: Message<'_>) -> Result<Stored> {
        m.keep_own_headers()?;
        m.add_attributes()?;
        let mut records = self.0.lock();
        let (partition, offset) = (m.partition.unwrap_or(0), records.len() as i64);
        records.push(Record {
            topic: m.topic.into(),
            partition,
            offset,
            timestamp: m.timestamp.unwrap_or(0),
            key: m.key.map(Bytes::copy_from_slice),
            value: m.value.map(Bytes::copy_from_slice),
            headers: m.headers,
        });
        let (durability, scheduled) = (Durability::NONE, m.deliver.is_some());
        Ok(Stored { partition, offset: Some(offset), durability, duplicate: false, scheduled })
    }
}
