//! The keepalive interval: "Defaults" in `docs/protocol/behaviour.md`.

use std::sync::Arc;
use std::time::Duration;

use crate::ConnectOptions;
use crate::waiting::Watched;

/// With a shorter interval, packet loss would look like a dead broker.
const SHORTEST: Duration = Duration::from_secs(1);

/// A deadline has room for three attempts of three intervals each, and one interval to reconnect.
const INTERVALS_PER_DEADLINE: u32 = 10;

impl ConnectOptions {
    /// The default `keepalive`. It stands for 3 seconds, or less for a short delivery or session timeout.
    // The extra nanosecond distinguishes it from an application's own 3 seconds.
    pub const ADAPTIVE_KEEPALIVE: Duration = Duration::new(3, 1);
}

/// The interval that a client's connections of one role share.
#[derive(Clone)]
pub struct Keepalive {
    interval: Arc<Watched<Duration>>,
    fixed: bool, // the application has changed the default
}

impl Keepalive {
    pub fn new(interval: Duration) -> Self {
        let fixed = interval != ConnectOptions::ADAPTIVE_KEEPALIVE;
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

#[test]
fn only_the_default_keepalive_is_shortened() {
    let explicit = Duration::from_secs(3);
    let cases = [(ConnectOptions::default().keepalive, SHORTEST), (explicit, explicit)];
    for (configured, expected) in cases {
        let keepalive = Keepalive::new(configured);
        keepalive.fit(Duration::from_secs(5));
        assert_eq!(keepalive.interval(), expected);
    }
}
