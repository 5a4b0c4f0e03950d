//! Taking records.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, SystemTime};

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::buffer::{Buffer, PendingBatch, Queue, Route};
use super::delivery::Outcome;
use super::{Delivery, Sends, sender, timers};
use crate::error::require;
use crate::lifetime::{CLOSE_TIMEOUT, Lifetime};
use crate::net::{Cluster, Role, Topic};
use crate::records::{Builder, Numbers, SCHEDULE_PREFIX, partition_for};
use crate::waiting::{Ticket, Watched, random, retry, unix_millis};
use crate::{ErrorKind, Message, ProducerOptions, Result, Stored};

/// The records of a batch share the first one's deadline, so it takes others only for this long,
/// or for the linger if that is longer.
const OPEN_MS_MAX: u64 = 100;

/// What a producer has in common with its senders.
pub struct Shared {
    pub cluster: Arc<Cluster>,
    pub options: ProducerOptions,
    pub buffer: Watched<Buffer>,
    pub identity: tokio::sync::Mutex<Option<Numbers>>,
    /// Notified when an empty buffer gets a batch.
    pub busy: Notify,
    /// Notified when a send starts to wait for room.
    pub full: Notify,
}

type Partitioner = dyn Fn(&Message<'_>, u32) -> Option<u32> + Send + Sync;

/// A producer that sends messages to topics. Within a partition, messages are stored in send order
/// and without duplicates, even when the producer retries.
///
/// Clones share one buffer. Dropping the last clone closes the producer in the background, which
/// works only while the runtime is alive. Await [`close`](Self::close) before the program exits.
#[derive(Clone)]
pub struct Producer {
    shared: Arc<Shared>,
    lifetime: Arc<Lifetime>,
    partitioner: Option<Arc<Partitioner>>,
    /// Whether a send belongs to the handler call that starts it.
    joins_handlers: bool,
}

enum Attempt {
    Taken { delivery: Delivery, filled_batch: bool },
    LookUp,
    Full,
}

impl Producer {
    pub(crate) fn new(cluster: &Arc<Cluster>, mut options: ProducerOptions) -> Result<Self> {
        let sizes = [options.batch_bytes, options.batch_records, options.buffer_bytes];
        require(
            !sizes.contains(&0),
            "batch_bytes, batch_records and buffer_bytes must be greater than 0",
        )?;
        require(!options.delivery_timeout.is_zero(), "delivery_timeout must be greater than 0")?;
        let limits = cluster.limits();
        options.batch_bytes = options.batch_bytes.min(limits.batch_bytes_max as usize);
        options.batch_records = options.batch_records.min(limits.batch_records_max as usize);
        cluster.expect_responses_within(Role::Produce, options.delivery_timeout);
        let (buffer, identity, busy, full) = Default::default();
        let shared =
            Arc::new(Shared { cluster: cluster.clone(), options, buffer, identity, busy, full });
        shared.buffer.lock().failures = cluster.failures.add_producer().into();
        let (ending, orphan) = (shared.clone(), shared.clone());
        let timers = cluster.spawn(timers::run(shared.clone()));
        let fail = move |e| {
            let mut buffer = orphan.buffer.lock();
            buffer.abandon(e);
            buffer.wake_all();
        };
        let lifetime = Lifetime::new(cluster, fail, |deadline, with_client| async move {
            let Shared { cluster, buffer, .. } = &*ending;
            if with_client {
                buffer.lock().end_lingers();
                _ = timeout_at(deadline, cluster.handlers.closed()).await;
            }
            buffer.lock().closed = Some(ErrorKind::Closed.because("the producer is closed"));
            buffer.lock().end_lingers();
            buffer.lock().wake_all();
            _ = timeout_at(deadline, buffer.until(|buffer| buffer.held == 0)).await;
            let text = "the producer was closed before the broker responded";
            buffer.update(|buffer| buffer.abandon(ErrorKind::Closed.because(text)));
            drop(timers);
        });
        Ok(Self { shared, lifetime: lifetime.into(), partitioner: None, joins_handlers: true })
    }

    /// Keeps the producer's failures out of the client's close and of handler calls.
    pub(crate) fn unreported(self) -> Self {
        self.shared.buffer.lock().failures = Arc::default();
        Self { joins_handlers: false, ..self }
    }

    /// Sets the function that chooses the partition of messages that do not specify one. It gets the
    /// message and the topic's partition count, and returns `None` to leave the choice to the
    /// producer. A partition that does not exist fails the send with `INVALID_PARTITION`.
    ///
    /// The function runs once per message, on the task that sends it. Deduplication works within a
    /// partition, so messages with the same ID must go to the same one.
    #[must_use]
    pub fn with_partitioner(
        self,
        partitioner: impl Fn(&Message<'_>, u32) -> Option<u32> + Send + Sync + 'static,
    ) -> Self {
        Self { partitioner: Some(Arc::new(partitioner)), ..self }
    }

    /// Sends a message and waits until it is stored. For higher throughput, use
    /// [`submit`](Self::submit).
    pub async fn send(&self, message: Message<'_>) -> Result<Stored> {
        self.submit(message).await?.await
    }

    /// Buffers a message and returns a future for its result. It waits only to look up the topic or
    /// while the buffer is full.
    ///
    /// In a handler, you can drop the future. The handler's job or message is then finished only when
    /// this message is stored.
    pub async fn submit(&self, mut message: Message<'_>) -> Result<Delivery> {
        message.keep_own_headers()?;
        if let (Some(partitioner), None) = (&self.partitioner, message.partition) {
            let cluster = &self.shared.cluster;
            let topic = match cluster.known(message.topic).filter(|t| !cluster.is_outdated(t)) {
                Some(topic) => topic,
                None => Box::pin(self.look_up(&message)).await?,
            };
            message.partition = partitioner(&message, topic.partitions.len() as u32);
            topic.partition(message.partition.unwrap_or(0))?;
        }
        message.add_attributes()?;
        let cluster = &self.shared.cluster;
        let mut callbacks = Vec::new();
        for interceptor in &cluster.options().interceptors {
            callbacks.extend(interceptor.on_send(message.topic, &mut message.headers));
        }
        let schedule_topic = message.deliver.map(|_| [SCHEDULE_PREFIX, message.topic].concat());
        let mut message = match &schedule_topic {
            Some(topic) => Message { topic, partition: Some(0), ..message },
            None => message,
        };
        let taken = self.admit(&mut message).await;
        for callback in callbacks {
            let taken = taken.clone().map(Delivery::for_interceptor);
            cluster.runtime.spawn(async { callback(async { taken?.await }.await) });
        }
        taken
    }

    async fn admit(&self, message: &mut Message<'_>) -> Result<Delivery> {
        let Shared { buffer, options, .. } = &*self.shared;
        let mut turn = buffer.enqueue();
        loop {
            match self.take(message, &turn.ticket)? {
                Attempt::Taken { delivery, filled_batch } => {
                    if filled_batch {
                        tokio::task::yield_now().await; // its sender may need this thread
                    }
                    return Ok(delivery);
                }
                Attempt::LookUp => _ = Box::pin(self.look_up(message)).await?,
                Attempt::Full if options.refuse_when_full => {
                    return Err(ErrorKind::BufferFull.because("the producer's buffer is full"));
                }
                Attempt::Full => self.wait_for_room(&mut turn.ticket).await,
            }
        }
    }

    async fn wait_for_room(&self, ticket: &mut Ticket) {
        let Shared { buffer, options, full, .. } = &*self.shared;
        poll_fn(|cx| {
            let mut buffer = buffer.lock();
            let room = buffer.held < options.buffer_bytes && !buffer.would_overtake(ticket);
            if room || buffer.closed.is_some() {
                return Poll::Ready(());
            }
            full.notify_one();
            buffer.pending(ticket, cx)
        })
        .await;
    }

    async fn look_up(&self, message: &Message<'_>) -> Result<Arc<Topic>> {
        let Shared { cluster, options, buffer, .. } = &*self.shared;
        cluster.doubt(message.topic);
        let topic = match retry(options.delivery_timeout, || cluster.topic(message.topic)).await {
            Err(e) if e.retriable() => {
                Err(ErrorKind::DeliveryTimeout.because(format!("{e}; the message was never sent")))
            }
            found => found,
        }?;
        topic.partition(message.partition.unwrap_or(0))?;
        let new =
            Route { topic: topic.clone(), queues: Default::default(), sticky: None, checked_ms: 0 };
        buffer.lock().routes.entry(new.topic.name.clone()).or_insert(new).topic = topic.clone();
        Ok(topic)
    }

    fn take(&self, m: &mut Message<'_>, ticket: &Ticket) -> Result<Attempt> {
        let (options, now) = (&self.shared.options, unix_millis(SystemTime::now()));
        require(*m.timestamp.get_or_insert(now) >= 0, "the timestamp must not be negative")?;
        let mut guard = self.shared.buffer.lock();
        let (overtakes, buffer) = (guard.would_overtake(ticket), &mut *guard);
        if let Some(e) = &buffer.closed {
            return Err(e.clone());
        }
        if buffer.held >= options.buffer_bytes || overtakes {
            return Ok(Attempt::Full);
        }
        let Some(chosen) = self.choose(buffer, m, now) else { return Ok(Attempt::LookUp) };
        buffer.messages += 1;
        let (queue, mut filled) = (&mut buffer.queues[chosen], 0);
        if let Some(open) = queue.batches.back_mut().filter(|batch| batch.records.is_open()) {
            let (index, before) = (open.records.count, open.records.size());
            // The wall clock has already been read, but it can jump.
            let young = now.abs_diff(open.opened_ms) < OPEN_MS_MAX
                || open.opened.elapsed() < options.linger.max(Duration::from_millis(OPEN_MS_MAX));
            let takes = index < options.batch_records && young;
            if takes && open.records.add(m, queue.bytes_max) {
                buffer.held += open.records.size() - before;
                if open.is_full(options) {
                    queue.wake.notify_one();
                }
                let delivery = self.deliver(&queue.name.topic, &open.outcome, index);
                return Ok(Attempt::Taken { delivery, filled_batch: false });
            }
            filled = open.records.seal().size();
        }
        // Unused capacity does not count against the buffer, so a guess is limited to a fair share.
        let guess = (queue.last_bytes / 2 * 3).min(options.buffer_bytes / buffer.senders.len());
        let mut records = Builder::with_capacity(guess.max(filled * 2).min(queue.bytes_max));
        records.add(m, queue.bytes_max);
        buffer.held += records.size();
        buffer.last_batch += 1;
        if buffer.pending.is_empty() {
            self.shared.busy.notify_one();
        }
        buffer.pending.insert((buffer.last_batch, 0), chosen);
        let outcome = Arc::default();
        let delivery = self.deliver(&queue.name.topic, &outcome, 0);
        queue.batches.push_back(PendingBatch {
            id: (buffer.last_batch, 0),
            records,
            outcome,
            opened: Instant::now(),
            opened_ms: now,
            numbers: None,
            attempts: 0,
            unsure: 0,
        });
        queue.wake.notify_one();
        if let Some(route) = buffer.routes.get_mut(m.topic) {
            route.sticky.take_if(|_| filled > 0);
            route.topic = self.shared.cluster.known(m.topic).unwrap_or(route.topic.clone());
        }
        Ok(Attempt::Taken { delivery, filled_batch: filled > 0 })
    }

    fn deliver(&self, topic: &Arc<str>, outcome: &Arc<Outcome>, index: usize) -> Delivery {
        let call = if self.joins_handlers { Sends::track(topic, outcome, index) } else { None };
        Delivery::new(outcome, index, call)
    }

    /// Gives the queue of a record, unless its topic or partition is not known.
    fn choose(&self, buffer: &mut Buffer, m: &Message<'_>, now_ms: i64) -> Option<usize> {
        let Buffer { routes, queues, senders, .. } = buffer;
        let route = routes.get_mut(m.topic)?;
        let partitions = &route.topic.partitions;
        let placed_by = m.key.or(m.id.map(str::as_bytes));
        if placed_by.is_some() && route.checked_ms != now_ms {
            if self.shared.cluster.is_outdated(&route.topic) {
                return None;
            }
            route.checked_ms = now_ms;
        }
        let fixed = m.partition.or_else(|| Some(partition_for(placed_by?, partitions.len())));
        let open = |queue: usize| queues[queue].batches.back().is_some_and(|b| b.records.is_open());
        if fixed.is_none() && route.sticky.is_some_and(open) {
            return route.sticky;
        }
        let number = fixed.unwrap_or_else(|| {
            let drawn = random() as usize % partitions.len().max(1);
            if partitions.get(drawn).is_some_and(|p| p.leader != 0) {
                return drawn as u32;
            }
            let led: Vec<_> = (0..).zip(partitions).filter(|(_, p)| p.leader != 0).collect();
            led.get(random() as usize % led.len().max(1)).map_or(0, |(number, _)| *number)
        });
        partitions.get(number as usize)?;
        if route.queues.len() < partitions.len() {
            route.queues.resize(partitions.len(), None);
        }
        let queue = *route.queues[number as usize].get_or_insert_with(|| {
            let (place, wake, index) =
                (route.topic.place(number), Arc::<Notify>::default(), queues.len());
            queues.push(Queue {
                name: place.name.clone(),
                batches: Default::default(),
                bytes_max: self.shared.options.batch_bytes,
                cause: None,
                last_bytes: 0,
                wake: wake.clone(),
                waiting: None,
            });
            senders.push(self.shared.cluster.spawn(sender::run(
                self.shared.clone(),
                index,
                place,
                wake,
            )));
            index
        });
        if fixed.is_none() {
            route.sticky = Some(queue);
        }
        Some(queue)
    }

    /// Sends lingering batches, and waits for the results of all messages sent so far.
    ///
    /// # Errors
    ///
    /// Fails with [`ErrorKind::SendsFailed`] if a send has failed and nobody has received its
    /// error by awaiting it. Each failure is reported once.
    pub async fn flush(&self) -> Result<()> {
        let buffer = &self.shared.buffer;
        let last = buffer.lock().end_lingers();
        buffer.until(|b| b.pending.keys().next().is_none_or(|oldest| oldest.0 > last)).await;
        tokio::task::yield_now().await; // lets the tasks that await a send receive its error first
        let failures = buffer.lock().failures.clone();
        failures.report().inspect_err(|_| super::Sends::receive_reported(&failures))
    }

    /// Stops accepting messages and flushes. Messages that are still unacknowledged after 30
    /// seconds fail.
    ///
    /// # Errors
    ///
    /// Fails as [`flush`](Self::flush) does.
    pub async fn close(&self) -> Result<()> {
        self.close_within(CLOSE_TIMEOUT).await
    }

    /// Closes the producer like [`close`](Self::close), with a custom timeout.
    pub async fn close_within(&self, timeout: Duration) -> Result<()> {
        self.lifetime.close(timeout).await;
        self.flush().await
    }
}
