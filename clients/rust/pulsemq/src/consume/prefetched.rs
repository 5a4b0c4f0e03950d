//! One partition's buffered pushes and responses. They stay encoded until they are reached.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use super::origins::Origins;
use super::room::{Room, Space};
use super::state::Position;
use crate::net::Place;
use crate::records::Batch;
use crate::waiting::Watched;
use crate::{Error, Record, Result, TopicPartition};

/// The capacity that an empty queue keeps, so that a past burst holds no memory.
const IDLE_CHUNKS: usize = 4;

/// What a partition's fetcher waits for.
#[derive(Default)]
pub struct Backlog {
    /// The buffered bytes that the application has not started on.
    pub bytes: usize,
    pub paused: bool,
}

pub enum Content {
    /// Batches whose checksums are verified.
    Batches(Bytes, Space),
    /// An error to return after the earlier records.
    Error(Box<Error>),
}

struct Chunk {
    from: Position,
    content: Content,
}

/// The chunk that the application has started on.
struct Open {
    rest: Bytes,
    next: Option<Batch>,
    _space: Space,
    decoded_space: Option<Space>,
}

#[derive(Default)]
pub struct Prefetched {
    pub backlog: Arc<Watched<Backlog>>,
    /// The remaining records of the current batch.
    pub records: VecDeque<Record>,
    /// The position after the current batch.
    pub batch_end: Option<Position>,
    open: Option<Open>,
    chunks: VecDeque<Chunk>,
}

impl Prefetched {
    pub fn is_empty(&self) -> bool {
        self.open.is_none() && self.chunks.is_empty()
    }

    pub fn push(&mut self, from: Position, content: Content) {
        match (&content, self.chunks.back().map(|last| &last.content)) {
            (Content::Batches(data, _), _) => self.backlog.lock().bytes += data.len(),
            // A fault that comes and goes must not grow the queue of an application that is away.
            (Content::Error(new), Some(Content::Error(last)))
                if new.temporary() && last.temporary() =>
            {
                self.chunks.pop_back();
            }
            _ => {}
        }
        self.chunks.push_back(Chunk { from, content });
    }

    pub fn clear(&mut self) {
        self.backlog.update(|backlog| backlog.bytes = 0);
        *self = Self { backlog: self.backlog.clone(), ..Self::default() };
    }

    /// Discards the newest chunk that is not open, and returns where it began.
    pub fn drop_newest(&mut self) -> Option<Position> {
        let Chunk { from, content } = self.chunks.pop_back()?;
        if let Content::Batches(data, _) = content {
            self.backlog.update(|backlog| backlog.bytes -= data.len());
        }
        Some(from)
    }

    /// Counts the decoded records too, because a pause may keep them for long.
    pub fn charge_decoded(&mut self, room: &Room) {
        if let Some(open) = &mut self.open {
            open.decoded_space =
                Some(room.take(self.records.capacity() * size_of::<Record>(), None));
        }
    }

    /// Skips empty batches and frees finished chunks. `records` must be empty.
    pub fn find_next_batch(&mut self) {
        self.records = VecDeque::new();
        loop {
            if let Some(open) = &mut self.open {
                open.decoded_space = None;
                while let Some(batch) =
                    open.next.take().or_else(|| Batch::take_verified(&mut open.rest))
                {
                    if !batch.is_empty() {
                        open.next = Some(batch);
                        return;
                    }
                    self.batch_end = Some(Position::after(&batch));
                }
                self.open = None;
            }
            match self.chunks.pop_front() {
                Some(Chunk { content: Content::Batches(rest, _space), .. }) => {
                    self.backlog.update(|backlog| backlog.bytes -= rest.len());
                    self.open = Some(Open { rest, next: None, _space, decoded_space: None });
                }
                Some(error) => return self.chunks.push_front(error),
                None => return self.chunks.shrink_to(IDLE_CHUNKS),
            }
        }
    }

    /// Decodes the batch that `find_next_batch` found, and returns its size.
    pub fn decode_next(&mut self, place: &Place, origins: &mut Origins) -> Option<Result<usize>> {
        let batch = self.open.as_mut()?.next.take()?;
        let name = TopicPartition { topic: origins.topic_name(place, batch.epoch), ..place.name };
        Some(batch.records(&name).map(|records| {
            (self.records, self.batch_end) = (records.into(), Some(Position::after(&batch)));
            batch.size()
        }))
    }

    pub fn take_error(&mut self) -> Option<Error> {
        let Content::Error(e) = &self.chunks.front()?.content else { return None };
        let e = Error::clone(e);
        self.chunks.pop_front();
        self.batch_end = None; // reading may continue at an earlier offset
        Some(e)
    }
}
