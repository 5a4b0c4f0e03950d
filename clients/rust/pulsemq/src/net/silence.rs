//! Which brokers are suspected, in a cluster that reports its failure timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::Instant;

use super::Connection;

/// The reported timeout is clamped to this range.
const TIMEOUT_MIN: Duration = Duration::from_millis(80);
const TIMEOUT_MAX: Duration = Duration::from_secs(1);

/// A broker is pinged after half a timeout of silence, and suspected after a whole one.
const TICKS_PER_TIMEOUT: u32 = 4;
const PING_TICKS: u32 = 2;

/// How long a broker stays suspected after a request has failed there.
const SUSPECT_FOR: Duration = Duration::from_secs(3);

/// Watches each broker as a whole, so that one PING serves all connections to it.
#[derive(Default)]
pub struct Silence {
    pub timeout: Option<Duration>,
    /// By suspect, the metadata version of its topics.
    pub polled_epochs: BTreeMap<u32, u64>,
    ticks: BTreeMap<u32, u32>, // by broker, the silence while something was waiting
    demoted: BTreeSet<u32>,    // the brokers that lost a partition during that silence
    failed_at: BTreeMap<u32, Instant>,
}

impl Silence {
    pub fn tick(&self) -> Duration {
        self.timeout.unwrap_or(TIMEOUT_MAX) / TICKS_PER_TIMEOUT
    }

    pub fn learn(&mut self, timeout_ms: u32) {
        let timeout = Duration::from_millis(timeout_ms.into()).clamp(TIMEOUT_MIN, TIMEOUT_MAX);
        self.timeout = (timeout_ms > 0).then_some(timeout);
    }

    /// Records that a broker has lost a partition to another one.
    pub fn demote(&mut self, node: u32) {
        if self.timeout.is_some() {
            self.demoted.insert(node);
        }
    }

    /// Records that a leader is unreachable, or has stepped down without naming a successor.
    pub fn suspect(&mut self, node: u32) {
        if self.timeout.is_some() && node != 0 {
            self.failed_at.insert(node, Instant::now());
            self.polled_epochs.remove(&node);
        }
    }

    /// Forgets the failures of a broker that no longer leads anything.
    pub fn dismiss(&mut self, node: u32) {
        self.failed_at.remove(&node);
    }

    /// Counts one tick, and returns the connections to ping: of each silent broker, the quietest
    /// one that is waiting.
    pub fn count(&mut self, open: &[Arc<Connection>]) -> Vec<Arc<Connection>> {
        let heard = open.iter().filter(|live| live.heard.swap(false, Relaxed));
        let heard: BTreeSet<_> = heard.map(|live| live.hello().node_id).collect();
        let mut waiting = BTreeMap::new();
        for live in open.iter().filter(|live| self.timeout.is_some() && !live.is_idle()) {
            let quietest = waiting.entry(live.hello().node_id).or_insert(live);
            if live.silent_ticks.load(Relaxed) > quietest.silent_ticks.load(Relaxed) {
                *quietest = live;
            }
        }
        waiting.retain(|node, _| !heard.contains(node));
        self.ticks.retain(|node, _| waiting.contains_key(node));
        self.demoted.retain(|node| waiting.contains_key(node));
        let mut to_ping = Vec::new();
        for (node, live) in waiting {
            let ticks = self.ticks.entry(node).or_default();
            *ticks += 1;
            if *ticks == PING_TICKS {
                to_ping.push(live.clone());
            }
        }
        to_ping
    }

    pub fn suspects(&self, open: &[Arc<Connection>]) -> BTreeSet<u32> {
        let failed = self.failed_at.iter().filter(|(_, at)| at.elapsed() < SUSPECT_FOR);
        let silent = self.ticks.keys().filter(|node| self.is_silent(**node, open));
        failed.map(|(node, _)| node).chain(silent).copied().collect()
    }

    /// Returns whether a broker has lost a partition while silent, and is still silent.
    pub fn is_deposed(&self, node: u32, open: &[Arc<Connection>]) -> bool {
        self.demoted.contains(&node) && self.is_silent(node, open)
    }

    /// Returns whether a broker has been silent for the failure timeout, and still is.
    pub fn is_silent(&self, node: u32, open: &[Arc<Connection>]) -> bool {
        let heard = open.iter().any(|c| c.hello().node_id == node && c.heard.load(Relaxed));
        !heard && self.ticks.get(&node).is_some_and(|ticks| *ticks >= TICKS_PER_TIMEOUT)
    }
}
