//! The messages of a partition that were delivered and are not finished.

use std::collections::VecDeque;
use std::ops::Range;

use tokio::time::Instant;

use super::state::Position;

/// Consecutive messages with one leader epoch and one deadline.
#[derive(Clone, Copy)]
pub struct Run {
    /// The position of the first message.
    pub start: Position,
    /// The position after the last message.
    pub end: Position,
    /// When the messages have been open for the poll interval.
    pub due: Instant,
}

impl Run {
    /// Returns the part of the run that starts at or after an offset.
    fn starting_at(self, offset: i64) -> Self {
        if offset <= self.start.offset {
            return self;
        }
        Self { start: Position { offset, ..self.end }, ..self }
    }

    pub fn ending_at(self, offset: i64) -> Self {
        Self { end: Position { offset, ..self.end }, ..self }
    }
}

/// A set of offsets. Its runs are sorted, not empty, and don't overlap. Messages that are added and
/// removed in order need no allocation.
#[derive(Default)]
pub struct OpenSet(VecDeque<Run>);

impl OpenSet {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn first(&self) -> Option<&Run> {
        self.0.front()
    }

    /// Returns the lowest offset if it is below a limit.
    pub fn first_below(&self, limit: i64) -> Option<i64> {
        self.first().map(|run| run.start.offset).filter(|first| *first < limit)
    }

    /// Returns the first consecutive messages at or after an offset.
    pub fn run_from(&self, offset: i64) -> Option<Run> {
        Some(self.0.get(self.search(offset))?.starting_at(offset))
    }

    /// Returns the first message at or after an offset.
    pub fn first_from(&self, offset: i64) -> Option<Run> {
        let run = self.run_from(offset)?;
        Some(run.ending_at(run.start.offset + 1))
    }

    pub fn get(&self, offset: i64) -> Option<Run> {
        self.first_from(offset).filter(|run| run.start.offset == offset)
    }

    /// Returns the leader epoch of a message, if the set has it.
    #[inline]
    pub fn epoch_of(&self, offset: i64) -> Option<i32> {
        let run = self.0.get(self.search(offset))?;
        (run.start.offset <= offset).then_some(run.end.epoch)
    }

    /// Returns the index of the first run that ends after an offset.
    #[inline]
    fn search(&self, offset: i64) -> usize {
        match self.first() {
            Some(first) if first.end.offset <= offset => {
                self.0.partition_point(|run| run.end.offset <= offset)
            }
            _ => 0,
        }
    }

    /// Adds messages that the set doesn't have.
    #[inline]
    pub fn add(&mut self, run: Run) {
        if self.is_empty() {
            self.0.push_back(run);
        } else {
            self.merge(run);
        }
    }

    /// Inserts a run in order, or extends the run before it.
    #[inline(never)] // so that the usual case of `add` is inlined
    fn merge(&mut self, run: Run) {
        let index = match self.0.back() {
            Some(last) if run.start.offset < last.end.offset => self.search(run.start.offset),
            _ => self.0.len(),
        };
        if let Some(before) = index.checked_sub(1).map(|before| &mut self.0[before])
            && before.end.offset == run.start.offset
            && (before.end.epoch, before.due) == (run.end.epoch, run.due)
        {
            before.end = run.end;
        } else {
            self.0.insert(index, run);
        }
    }

    /// Merges the last runs until this many are left, which adds the offsets between them.
    pub fn limit(&mut self, runs_max: usize) {
        if self.0.len() > runs_max {
            self.0[runs_max - 1].end = self.0[self.0.len() - 1].end;
            self.0.truncate(runs_max);
        }
    }

    /// Moves all messages of another set to this one.
    pub fn append(&mut self, other: &mut Self) {
        other.0.drain(..).for_each(|run| self.add(run));
    }

    #[inline]
    pub fn remove(&mut self, Range { start, end }: Range<i64>) {
        if self.0.len() == 1 && start <= self.0[0].start.offset && self.0[0].end.offset <= end {
            self.0.clear(); // a loop acks its only open message
        } else {
            self.cut(start..end);
        }
    }

    /// Removes, shortens or splits the runs that overlap a range.
    #[inline(never)] // so that the usual case of `remove` is inlined
    fn cut(&mut self, Range { start, end }: Range<i64>) {
        let mut index = self.search(start);
        while let Some(&run) = self.0.get(index).filter(|run| start.max(run.start.offset) < end) {
            match (run.start.offset < start, end < run.end.offset) {
                (false, false) => _ = self.0.remove(index),
                (false, true) => self.0[index] = run.starting_at(end),
                (true, has_rest) => {
                    self.0[index] = run.ending_at(start);
                    index += 1;
                    if has_rest {
                        self.0.insert(index, run.starting_at(end));
                    }
                }
            }
        }
    }
}

#[test]
fn an_open_set_agrees_with_a_plain_set() {
    let (mut seed, due) = (1_u64, Instant::now());
    let mut random = |limit: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        ((seed >> 33) % limit) as i64
    };
    let after = |last: i64| Position { offset: last + 1, epoch: (last / 16) as i32 };
    let (mut set, mut model) = (OpenSet::default(), std::collections::BTreeSet::new());
    for _ in 0..20_000 {
        let offset = random(64);
        if random(4) == 0 {
            let range = offset..offset + random(6);
            model.retain(|open| !range.contains(open));
            set.remove(range);
        } else if model.insert(offset) {
            set.add(Run { start: after(offset - 1), end: after(offset), due });
        }
        assert_eq!(
            set.0.iter().map(|r| r.end.offset - r.start.offset).sum::<i64>(),
            model.len() as i64
        );
        let from = random(64);
        let found = set.first_from(from).map(|run| (run.start.offset, run.start.epoch));
        let expected = model.range(from..).next().map(|open| (*open, after(open - 1).epoch));
        assert_eq!(found, expected);
        assert_eq!(set.epoch_of(from), model.get(&from).map(|open| after(*open).epoch));
    }
}

#[test]
fn a_limited_set_keeps_all_of_its_messages() {
    let (mut set, due) = (OpenSet::default(), Instant::now());
    for offset in (0..20).step_by(2) {
        set.add(Run { start: super::state::at(offset), end: super::state::at(offset + 1), due });
        set.limit(3);
    }
    let runs: Vec<_> = set.0.iter().map(|run| run.start.offset..run.end.offset).collect();
    assert_eq!(runs, [0..1, 2..3, 4..19]);
}
