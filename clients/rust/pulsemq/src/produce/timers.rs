//! A producer's timers. None is started while the producer is idle.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::buffer::Buffer;
use super::producer::Shared;
use crate::{Error, ErrorKind};

/// How long a send that is woken but not polled can hold up the next waiting send.
const TURN: Duration = Duration::from_millis(1);

pub async fn run(shared: Arc<Shared>) {
    let Shared { buffer, options, busy, full, .. } = &*shared;
    let timeouts = async {
        loop {
            match buffer.update(|buffer| expire(buffer, options.delivery_timeout)) {
                Some(left) => sleep(left).await,
                None => busy.notified().await,
            }
        }
    };
    let turns = async {
        loop {
            full.notified().await;
            let room = |b: &Buffer| b.held < options.buffer_bytes;
            while buffer.wait(|b| room(b).then(|| b.has_queued())).await {
                sleep(TURN).await;
                buffer.lock().wake_next();
            }
        }
    };
    tokio::join!(timeouts, turns);
}

/// Fails the batches that have timed out, and returns the time that the oldest other one has left.
fn expire(buffer: &mut Buffer, timeout: Duration) -> Option<Duration> {
    loop {
        let queue = *buffer.pending.values().next()?;
        let (head, cause) = (buffer.queues[queue].batches.front()?, &buffer.queues[queue].cause);
        let left = timeout.saturating_sub(head.opened.elapsed());
        if !left.is_zero() {
            return Some(left);
        }
        let fate = if head.unsure > 0 { "may have been" } else { "was not" };
        let cause = cause.as_ref().map_or("the broker did not respond".into(), Error::to_string);
        let text = format!(
            "{cause}; the send timed out; the message {fate} stored (attempts: {})",
            head.attempts
        );
        buffer.finish(queue, |_| true, &Err(ErrorKind::DeliveryTimeout.because(text)));
        if buffer.queues[queue].batches.front().is_none_or(|next| next.attempts == 0) {
            buffer.free_slot(queue);
        }
    }
}
