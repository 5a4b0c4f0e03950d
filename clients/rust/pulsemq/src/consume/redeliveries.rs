//! Slowing down a loop that catches UNFINISHED and never finishes a message.

use std::time::Duration;

use tokio::time::sleep;

use super::Reader;
use crate::waiting::{Backoff, Task};

#[derive(Default)]
pub struct Redeliveries {
    /// It is set if a call has failed with UNFINISHED since a message was last finished.
    backoff: Option<Backoff>,
    /// How long the next read waits.
    next_pause: Option<Duration>,
    /// The task that ends the current pause. A read that times out doesn't restart it.
    pause: Option<Task>,
}

impl Redeliveries {
    /// Notes an UNFINISHED error. From the second one in a row, the next read waits.
    pub fn note_unfinished(&mut self) {
        match &mut self.backoff {
            Some(backoff) => self.next_pause = Some(backoff.pause()),
            None => self.backoff = Some(Backoff::RETRY),
        }
    }

    pub fn note_progress(&mut self) {
        (self.backoff, self.next_pause) = (None, None);
    }
}

impl Reader {
    /// Starts a pause that is due, and returns whether the read has to wait.
    #[inline]
    pub(super) fn backs_off(&self, redeliveries: &mut Redeliveries) -> bool {
        if let Some(pause) = redeliveries.next_pause.take() {
            let shared = self.0.clone();
            redeliveries.pause = Some(self.0.cluster.spawn(async move {
                sleep(pause).await;
                shared.state.update(|state| state.redeliveries.pause = None);
            }));
        }
        redeliveries.pause.is_some()
    }
}
