//! How many jobs a worker prefetches: "Prefetch" in `docs/protocol/behaviour.md`.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

/// How long a prefetched job may wait here while another worker may be idle.
const WAIT: Duration = Duration::from_millis(100);

/// A worker near its broker finishes this many jobs first, so that a crash affects few others.
const WARM_UP_JOBS: u32 = 32;

/// The prefetch is at most this multiple of the recent jobs before the latest one.
const GROWTH: f64 = 8.0;

/// The longest that a turn waits for a broker that delivers slowly.
const TURN_DELAY_MAX: Duration = Duration::from_secs(1);

const JOBS_MAX: usize = 8192;
const BYTES_MAX: usize = 32 << 20;

/// Measures round trips and job times.
#[derive(Default)]
pub struct Pace {
    fastest: BTreeMap<u32, Duration>, // each broker's shortest round trip
    round_trip: Duration,             // the longest of those
    total: u32,
    finished_at: Option<Instant>,
    recent: f64,                 // the jobs that were finished in `busy`
    busy: f64,                   // in seconds
    busy_until: Option<Instant>, // earlier time has already been counted
    job_bytes: usize,            // a moving average
    /// When a job was last started or declined.
    pub progress_at: Option<Instant>,
    turns: VecDeque<u32>,         // the brokers whose jobs were declined
    turn: Option<(u32, Instant)>, // the only broker that gets credit, and until when
    /// How long each broker took to confirm its last decline.
    delays: BTreeMap<u32, Duration>,
}

impl Pace {
    /// Records a LEASE request. A late response shows that jobs are queuing for the link.
    pub fn responded(&mut self, node: u32, sent: Instant, now: Instant) {
        let fastest = self.fastest.get(&node).copied().unwrap_or(Duration::MAX);
        if now - sent < fastest {
            self.fastest.insert(node, now - sent);
            self.round_trip = self.fastest.values().copied().max().unwrap_or_default();
        } else if self.total > 0 && now - sent > fastest + WAIT {
            self.add_busy(sent + fastest, now, 1);
        }
    }

    pub fn finished(&mut self, concurrency: u32, bytes: usize, arrived: Instant, now: Instant) {
        // Both counts fade with time, and are gone after two horizons without a job.
        let gap = now - self.finished_at.unwrap_or(now);
        let keep = (1.0 - gap.div_duration_f64(self.horizon()) / 2.0).max(0.0);
        self.recent = self.recent * keep + 1.0;
        self.busy *= keep;
        self.total = self.total.saturating_add(1);
        self.finished_at = Some(now);
        self.job_bytes = (self.job_bytes * 7 + bytes) / 8;
        self.add_busy(arrived, now, concurrency.max(1));
    }

    /// Records the oldest job that has not started. A stall ends the prefetch.
    pub fn waiting(&mut self, arrived: Instant, now: Instant) {
        if now - self.finished_at.map_or(arrived, |at| at.max(arrived)) >= self.horizon() {
            self.recent = 0.0;
        }
    }

    /// Returns whether to release the excess jobs, given how long the oldest job has waited.
    pub fn hoarding(&self, concurrency: u32, excess: usize, waited: Duration) -> bool {
        excess > self.prefetch(concurrency) && waited >= self.horizon()
    }

    /// Returns whether to decline the surplus, given when the oldest waiting job arrived.
    pub fn should_decline(&self, arrived: Instant, now: Instant) -> bool {
        now - self.progress_at.map_or(arrived, |at| at.min(arrived)) >= self.horizon()
    }

    pub fn declined(&mut self, node: u32, now: Instant) {
        self.progress_at = Some(now);
        if !self.turns.contains(&node) {
            self.turns.push_back(node);
        }
    }

    /// Returns whether a broker may have the free room. Those with declined jobs go first.
    pub fn may_grant(&mut self, node: u32, now: Instant) -> bool {
        if self.turn.is_none_or(|(_, end)| now >= end) {
            self.turn = self.turns.pop_front().map(|next| {
                let delay = self.delays.get(&next).copied().unwrap_or_default();
                (next, now + self.round_trip.max(delay) + WAIT / 4)
            });
        }
        self.turn.is_none_or(|(only, _)| only == node)
    }

    /// Records how long a broker took to confirm a decline. A delivery takes about as long.
    pub fn confirmed(&mut self, node: u32, took: Duration) {
        self.delays.insert(node, took.min(TURN_DELAY_MAX));
    }

    pub fn prefetch(&self, concurrency: u32) -> usize {
        if self.total <= WARM_UP_JOBS && self.round_trip * self.total.saturating_sub(1) < WAIT {
            return 0;
        }
        let scale = self.horizon().as_secs_f64() / self.busy.max(1e-9);
        let jobs = (self.recent * scale).min(GROWTH * (self.recent - 1.0)) as usize;
        if jobs < JOBS_MAX.min(concurrency as usize) {
            return 0;
        }
        jobs.min(JOBS_MAX).min(BYTES_MAX / (self.job_bytes + 1))
    }

    fn horizon(&self) -> Duration {
        self.round_trip + WAIT
    }

    /// Counts one share of the time since a moment, but no moment twice.
    fn add_busy(&mut self, since: Instant, now: Instant, shares: u32) {
        let start = self.busy_until.map_or(since, |until| until.max(since));
        let share = ((now - since) / shares).min(now - start);
        self.busy_until = Some(start + share);
        self.busy += share.as_secs_f64();
        let horizon = self.horizon().as_secs_f64();
        if self.busy > horizon {
            self.recent *= horizon / self.busy;
            self.busy = horizon;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUICK: Duration = Duration::from_micros(1);
    const MS: Duration = Duration::from_millis(1);

    struct Worker {
        pace: Pace,
        now: Instant,
        concurrency: u32,
        round_trip: Duration,
    }

    impl Worker {
        fn new(concurrency: u32, round_trip: Duration) -> Self {
            Self { pace: Pace::default(), now: Instant::now(), concurrency, round_trip }
        }

        fn respond(&mut self, after: Duration) {
            self.pace.responded(1, self.now, self.now + after);
            self.now += after;
        }

        /// In each round, waits a round trip for the jobs that the credit allows, and runs them.
        fn rounds(&mut self, count: usize, each: Duration) -> Vec<u32> {
            let mut leased = Vec::new();
            for _ in 0..count {
                let jobs = self.concurrency + self.pace.prefetch(self.concurrency) as u32;
                self.respond(self.round_trip);
                let arrived = self.now;
                for i in 0..jobs {
                    self.now = arrived + each * (i / self.concurrency + 1);
                    self.pace.finished(self.concurrency, 0, arrived, self.now);
                }
                leased.push(jobs);
            }
            leased
        }
    }

    #[test]
    fn distant_worker_drains_a_burst_in_a_few_round_trips() {
        assert_eq!(Worker::new(1, 250 * MS).rounds(6, QUICK), [1, 1, 6, 49, 421, 3635]);
    }

    #[test]
    fn nearby_worker_starts_without_a_prefetch() {
        let mut worker = Worker::new(1, MS);
        assert_eq!(worker.rounds(33, QUICK), [1; 33]);
        assert_eq!(worker.rounds(1, QUICK), [237]);
    }

    #[test]
    fn prefetch_follows_the_job_time_and_the_round_trip() {
        for (concurrency, round_trip, each, prefetch) in
            [(1, 1, 20, 5), (1, 250, 20, 17), (1, 250, 1000, 0), (32, 250, 1000, 0)]
        {
            let mut worker = Worker::new(concurrency, MS * round_trip);
            worker.rounds(3, QUICK);
            worker.rounds(50, MS * each);
            assert_eq!(worker.pace.prefetch(concurrency), prefetch);
        }
    }

    #[test]
    fn jobs_that_arrive_far_apart_earn_no_prefetch() {
        for round_trip in [MS, 250 * MS] {
            let mut worker = Worker::new(1, round_trip);
            for _ in 0..40 {
                worker.now += 10_000 * MS; // a large job crosses a slow link
                assert_eq!(worker.rounds(1, MS / 10), [1]);
            }
        }
    }

    #[test]
    fn worker_releases_a_slow_burst_that_used_old_credit() {
        let mut worker = Worker::new(1, MS);
        worker.rounds(36, MS / 10);
        let arrived = worker.now + 60_000 * MS;
        for job in 1..=3 {
            let waited = job * 50 * MS;
            worker.pace.finished(1, 0, arrived, arrived + waited);
            assert_eq!(worker.pace.hoarding(1, 1000, waited), job == 3);
        }
        assert_eq!(worker.pace.prefetch(1), 2);
        assert!(!worker.pace.hoarding(1, 2, 150 * MS));
    }

    #[test]
    fn surplus_is_declined_once_per_horizon() {
        let start = Instant::now();
        let mut pace = Pace { progress_at: Some(start), ..Pace::default() };
        assert!(!pace.should_decline(start + 50 * MS, start + 90 * MS));
        assert!(pace.should_decline(start + 50 * MS, start + 110 * MS));
        pace.declined(2, start + 110 * MS);
        assert!(!pace.should_decline(start + 120 * MS, start + 200 * MS));
    }

    #[test]
    fn brokers_with_declined_jobs_take_turns() {
        let (mut pace, start) = (Pace::default(), Instant::now());
        for node in [3, 2, 3] {
            pace.declined(node, start);
        }
        let turns = [1000, 1020, 1030, 1060].map(|ms| {
            (1..=3).filter(|&node| pace.may_grant(node, start + ms * MS)).collect::<Vec<_>>()
        });
        assert_eq!(turns, [vec![3], vec![3], vec![2], vec![1, 2, 3]]);
    }

    #[test]
    fn a_turn_waits_for_a_slow_broker() {
        for (took, length) in [(0, 25), (200, 225), (9000, 1025)] {
            let (mut pace, start) = (Pace::default(), Instant::now());
            pace.declined(2, start);
            pace.confirmed(2, took * MS);
            let next = start + 100_000 * MS;
            let others = [0, length - 1, length].map(|ms| pace.may_grant(1, next + ms * MS));
            assert_eq!(others, [false, false, true]);
        }
    }

    #[test]
    fn prefetch_shrinks_on_a_saturated_link_and_in_a_stall() {
        let mut worker = Worker::new(1, 250 * MS);
        worker.rounds(5, QUICK);
        worker.respond(10_000 * MS);
        worker.pace.waiting(worker.now, worker.now + 300 * MS);
        assert_eq!(worker.pace.prefetch(1), 16);
        worker.pace.waiting(worker.now, worker.now + 400 * MS);
        assert_eq!(worker.pace.prefetch(1), 0);
    }
}
