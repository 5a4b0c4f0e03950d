//! Sending the batches of one partition: "Producing" in `docs/protocol/behaviour.md`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

use super::buffer::{BatchId, Buffer};
use super::delivery::Part;
use super::producer::Shared;
use crate::net::{Answer, Connection, Place, Role, Topic};
use crate::outage::Outage;
use crate::protocol::{Acks, InitProducerRequest, ProduceRequest, ProduceResponse};
use crate::records::{Builder, Numbers, SCHEDULE_PREFIX};
use crate::waiting::Backoff;
use crate::{Code, Error, ErrorKind, Result, Stored};

const IN_FLIGHT_MAX: u8 = 5;
const DAMAGED_RETRIES: u32 = 3;

/// Failures that leave open whether the batch is stored. NONE is a connection that has ended.
const UNSURE: [Code; 5] = [
    Code::NONE,
    Code::TIMED_OUT,
    Code::SHUTTING_DOWN,
    Code::PARTITION_UNAVAILABLE,
    Code::STORAGE_ERROR,
];

enum Next {
    Send(BatchId, Builder, Numbers),
    Wait(Duration),
}

struct Sender<'a> {
    shared: &'a Shared,
    queue: usize,
    place: Place,
    wake: Arc<Notify>,
    flight: VecDeque<(BatchId, Answer<ProduceResponse>)>,
    numbers: Option<Numbers>, // of the next batch; none: it begins anew, under another id
    producer_id: i64,         // that was used last
    blamed: BatchId,          // what the failure of a round is about
    damaged: u32,
    backoff: Backoff,
    outage: Outage,
}

pub async fn run(shared: Arc<Shared>, queue: usize, place: Place, wake: Arc<Notify>) {
    let mut sender = Sender {
        shared: &shared,
        outage: Outage::of_partition("sending to", &place),
        queue,
        place,
        wake,
        flight: VecDeque::new(),
        numbers: None,
        producer_id: -1,
        blamed: (0, 0),
        damaged: 0,
        backoff: Backoff::RETRY,
    };
    sender.run().await;
}

/// Waits for a wakeup. `Duration::MAX` sets no timer.
async fn woken(wake: &Notify, limit: Duration) {
    if limit == Duration::MAX {
        wake.notified().await
    } else {
        _ = timeout(limit, wake.notified()).await
    }
}

/// Makes a rejection of INIT_PRODUCER retriable, unless the client lacks access.
fn retriable(e: Error) -> Error {
    match e.kind() {
        ErrorKind::Refused(Code::NOT_ALLOWED | Code::UNAUTHENTICATED) => e,
        ErrorKind::Refused(_) if !e.retriable() => ErrorKind::Unreachable.because(e),
        _ => e,
    }
}

impl Sender<'_> {
    async fn run(&mut self) {
        let buffer = &self.shared.buffer;
        loop {
            let admitted = buffer.lock().admit(self.queue, &self.shared.options);
            match admitted {
                Ok(head) => self.blamed = head,
                Err(limit) => {
                    woken(&self.wake, limit).await;
                    continue;
                }
            }
            let queue = self.queue;
            // This runs when the round first waits. A lookup or a dial must not hold a slot.
            let blocked = async {
                buffer.lock().free_unused_slot(queue);
                std::future::pending().await
            };
            let outcome =
                tokio::select! { biased; end = self.round() => end, end = blocked => end };
            buffer.lock().free_slot(self.queue);
            if let Err(e) = outcome
                && buffer.update(|buffer| self.recover(buffer, &e))
            {
                self.outage.retrying(&self.shared.cluster, &e, &self.backoff);
                self.backoff.wait(&e).await;
            }
        }
    }

    async fn round(&mut self) -> Result<()> {
        let Shared { cluster, buffer, identity, .. } = self.shared;
        let topic = cluster.topic(&self.place.name.topic).await?;
        if topic.id != self.place.topic_id {
            self.place.topic_id = topic.id;
            self.renumber(&mut buffer.lock()); // a namesake knows none of the numbers
        }
        if self.numbers.is_none() {
            let mut identity = identity.lock().await;
            // Under one producer id a partition is numbered once.
            if identity.is_none_or(|numbers| numbers.producer_id == self.producer_id) {
                let live = cluster.any(Role::Produce).await?;
                let given = live.ask(&InitProducerRequest::default()).await.map_err(retriable)?;
                let (producer_id, producer_epoch) = (given.producer_id, given.producer_epoch);
                *identity = Some(Numbers { producer_id, producer_epoch, sequence: 0 });
            }
            self.numbers = *identity;
            self.producer_id = identity.map_or(-1, |numbers| numbers.producer_id);
        }
        let place = self.place.clone();
        cluster.with_leader(Role::Produce, &place, |live| self.pipeline(live, &topic)).await
    }

    /// Sends over one connection until nothing is in flight.
    async fn pipeline(&mut self, live: Arc<Connection>, topic: &Topic) -> Result<()> {
        let Shared { cluster, options, .. } = self.shared;
        let most = live.hello().limits.producer_batches_in_flight_max.min(IN_FLIGHT_MAX).into();
        let (mut failure, mut next) = (None, self.next(true));
        loop {
            if let Next::Send(id, records, numbers) = next {
                let (topic_id, partition) = self.place.key();
                let batch = records.build(options.compression, numbers);
                let request = ProduceRequest {
                    topic_id,
                    partition,
                    leader_epoch: -1,
                    acks: Acks::DURABLE,
                    timeout_ms: 0,
                    batch,
                    ..Default::default()
                };
                self.flight.push_back((id, live.ask(&request)));
            } else if let Next::Wait(limit) = next
                && let Some((id, answer)) = self.flight.front_mut()
            {
                let id = *id;
                tokio::select! {
                    answer = answer => {
                        if let Err(e) = self.answered(id, answer) && failure.is_none() {
                            (failure, self.blamed) = (Some(e), id);
                        }
                    }
                    () = woken(&self.wake, limit) => {}
                }
            } else {
                return failure.map_or(Ok(()), Err);
            }
            let more = failure.is_none() && self.flight.len() < most && cluster.is_fresh(topic);
            next = if more { self.next(false) } else { Next::Wait(Duration::MAX) };
        }
    }

    /// Numbers the batch that may follow those in flight. An admitted batch needs only a slot.
    fn next(&mut self, admitted: bool) -> Next {
        let mut buffer = self.shared.buffer.lock();
        let (queue, busy) = (&buffer.queues[self.queue], !self.flight.is_empty());
        let last = self.flight.back().map(|(id, _)| *id);
        let sent = queue.batches.partition_point(|batch| Some(batch.id) <= last);
        // The broker remembers five batches: new ones would push out one that is repeated.
        let repeating = queue.batches.range(..sent).any(|batch| batch.unsure > 1);
        let (Some(batch), Some(next)) = (queue.batches.get(sent), &mut self.numbers) else {
            return Next::Wait(Duration::MAX);
        };
        if (busy && queue.cause.is_some()) || (repeating && batch.numbers.is_none()) {
            return Next::Wait(Duration::MAX);
        }
        if !(admitted && buffer.has_slot_for(self.queue))
            && let Some(left) = buffer.linger_left(batch, &self.shared.options)
        {
            return Next::Wait(left);
        }
        buffer.take_slot(self.queue); // it may have been freed since the admission
        let batch = &mut buffer.queues[self.queue].batches[sent];
        let numbers = *batch.numbers.get_or_insert_with(|| {
            let sequence = next.sequence.wrapping_add(batch.records.count as i32) & i32::MAX;
            std::mem::replace(next, Numbers { sequence, ..*next })
        });
        batch.attempts += 1;
        batch.unsure += 1;
        Next::Send(batch.id, batch.records.seal(), numbers)
    }

    fn answered(&mut self, id: BatchId, answer: Result<ProduceResponse>) -> Result<()> {
        self.flight.pop_front();
        let mut buffer = self.shared.buffer.lock();
        let ProduceResponse { base_offset, durability, duplicate, dropped, .. } = match answer {
            Ok(answer) => answer,
            Err(e) if e.code() == Code::DUPLICATE_SEQUENCE => {
                ProduceResponse { base_offset: -1, duplicate: true, ..Default::default() }
            }
            Err(e) => {
                if let Some(batch) = buffer.batch(self.queue, id)
                    && !UNSURE.contains(&e.code())
                {
                    batch.unsure -= 1;
                }
                return Err(e);
            }
        };
        let partition = self.place.name.partition;
        let scheduled = self.place.name.topic.starts_with(SCHEDULE_PREFIX);
        let offset = (base_offset >= 0 && !scheduled).then_some(base_offset);
        let stored = Stored { partition, offset, durability, duplicate, scheduled };
        if let Some((dropped, batch)) = dropped.zip(buffer.batch(self.queue, id)) {
            batch.outcome.lock().extend(dropped.duplicates.iter().map(|known| {
                let (index, offset) = (id.1 + known.position as usize, Some(known.offset));
                let first = Ok(Stored { offset, duplicate: true, ..stored });
                Part { range: index..index + 1, first, failed: None }
            }));
        }
        buffer.finish(self.queue, |batch| batch.id == id, &Ok(stored));
        (buffer.queues[self.queue].cause, self.damaged) = (None, 0);
        buffer.notify();
        drop(buffer);
        self.backoff.reset();
        self.outage.end();
        Ok(())
    }

    /// Says whether the same is tried again, after a pause.
    fn recover(&mut self, buffer: &mut Buffer, e: &Error) -> bool {
        let (queue, blamed) = (self.queue, self.blamed);
        let repeated = buffer.queues[queue].cause.take().is_some_and(|c| c.code() == e.code());
        let divisible =
            buffer.batch(queue, blamed).is_some_and(|b| b.records.count > 1 && b.unsure == 0);
        match e.code() {
            _ if e.retriable() => {}
            Code::CORRUPT_BATCH if self.damaged < DAMAGED_RETRIES => self.damaged += 1,
            Code::UNKNOWN_TOPIC if !repeated => {} // METADATA may know a namesake
            Code::OUT_OF_ORDER_SEQUENCE => self.renumber(buffer),
            Code::UNKNOWN_PRODUCER | Code::INVALID_PRODUCER_EPOCH => {
                let fenced = e.code() == Code::INVALID_PRODUCER_EPOCH;
                buffer.fail(queue, |batch| batch.unsure > 0 || (fenced && batch.id == blamed), e);
                self.renumber(buffer);
            }
            Code::BATCH_TOO_LARGE | Code::INVALID_TIMESTAMP | Code::INVALID_REQUEST
                if divisible =>
            {
                let told = e.details().filter(|d| d.code == Code::BATCH_TOO_LARGE && d.limit > 0);
                self.renumber(buffer);
                buffer.halve(queue, told.map_or(usize::MAX, |details| details.limit as usize));
                return false;
            }
            code => {
                buffer.fail(queue, |batch| batch.id == blamed || code == Code::UNKNOWN_TOPIC, e);
                self.damaged = 0;
                return false;
            }
        }
        buffer.queues[queue].cause = Some(e.clone());
        true
    }

    /// Begins anew with batches of which none is stored.
    fn renumber(&mut self, buffer: &mut Buffer) {
        self.numbers = None;
        for batch in &mut buffer.queues[self.queue].batches {
            (batch.numbers, batch.unsure) = (None, 0);
        }
    }
}
