//! The keepalive interval: "Defaults" in `docs/protocol/behaviour.md`.

use std::sync::Arc;
use std::time::Duration;

use crate::ConnectOptions;
use crate::waiting::Watched;

/// With a shorter interval, packet loss would look like a dead broker.
const SHORTEST: Duration = Duration::from_secs(1);

/// A deadline has room for three attempts of three intervals each, and one interval to reconnect.
const INTERVALS_PER_DEADLINE: u32 = 10;

/// The interval that a client's connections of one role share.
#[derive(Clone)]
pub struct Keepalive {
    interval: Arc<Watched<Duration>>,
    fixed: bool, // the application has changed the default
}

impl Keepalive {
    pub fn new(interval: Duration) -> Self {
        let fixed = interval != ConnectOptions::default().keepalive;
        let keepalive = Self { interval: Arc::default(), fixed };
        *keepalive.interval.lock() = interval;
        keepalive
    }

    pub fn interval(&self) -> Duration {
        *self.interval.lock()
    }

    /// Shortens the interval, so that a silent connection is replaced well before a deadline.
    pub fn fit(&self, deadline: Duration) {
        if !self.fixed {
            let mut interval = self.interval.lock();
            *interval = (deadline / INTERVALS_PER_DEADLINE).clamp(SHORTEST, *interval);
        }
    }
}
