//! Slowing down a loop that catches UNFINISHED and never finishes a message.

use tokio::time::sleep;

use super::Reader;
use super::state::State;
use crate::waiting::{Backoff, Task};

#[derive(Default)]
pub struct Redeliveries {
    /// It is set if a call has failed with UNFINISHED since a message was last finished.
    backoff: Option<Backoff>,
    /// The task that ends the current pause.
    pause: Option<Task>,
}

impl Redeliveries {
    pub fn is_paused(&self) -> bool {
        self.pause.is_some()
    }

    pub fn note_progress(&mut self) {
        self.backoff = None;
    }
}

impl Reader {
    /// Notes an UNFINISHED error. From the second one in a row, reading pauses for the retry backoff.
    pub(super) fn back_off(&self, state: &mut State) {
        let Some(backoff) = &mut state.redeliveries.backoff else {
            state.redeliveries.backoff = Some(Backoff::RETRY);
            return;
        };
        let (pause, shared) = (backoff.pause(), self.0.clone());
        state.redeliveries.pause = Some(self.0.cluster.spawn(async move {
            sleep(pause).await;
            shared.state.update(|state| state.redeliveries.pause = None);
        }));
    }
}
