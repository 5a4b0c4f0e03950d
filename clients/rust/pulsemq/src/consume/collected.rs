//! The messages that a handler in manual mode may only have collected for a later write. Only an ack
//! or the application's own commit stores an offset past them.

use std::ops::Range;

use super::open_set::Run;
use super::state::Partition;

/// Bounds the memory of a handler that never acks or commits. Further runs are merged with the gaps
/// between them, so only a commit releases them.
const RUNS_MAX: usize = 16_384;

impl Partition {
    /// Notes that a handler has returned without an ack of the open messages in a range.
    pub fn collect(&mut self, mut offsets: Range<i64>) {
        while let Some(run) = self.open.run_from(offsets.start)
            && run.start.offset < offsets.end
        {
            let run = run.ending_at(run.end.offset.min(offsets.end));
            offsets.start = run.end.offset;
            // Collected messages have no deadline, and runs that share one are merged.
            let due = self.collected.first().map_or(run.due, |first| first.due);
            self.collected.add(Run { due, ..run });
        }
        self.collected.limit(RUNS_MAX);
    }

    /// Lets commits pass the collected messages, except those of calls that wait for their sends.
    pub fn release_collected(&mut self) {
        self.collected.remove(0..self.first_unfinished().offset);
    }
}
