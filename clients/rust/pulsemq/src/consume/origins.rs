//! Finding the log that a record was read from, because a truncated or recreated log reuses offsets.
//!
//! Applications write `Record` literals, so it has no private field for this. Instead, the records
//! of one origin share their own allocation of the topic name, which their clones keep.

use std::sync::Arc;

use crate::Record;
use crate::net::Place;

/// A topic and a leader epoch. With a partition and an offset, they identify one message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    topic_id: [u8; 16],
    epoch: i32,
}

impl Origin {
    /// Returns whether a partition belongs to this origin's topic.
    pub fn has_topic_of(&self, place: &Place) -> bool {
        self.topic_id == place.topic_id
    }

    /// Returns whether a partition's messages with a leader epoch come from this origin.
    pub fn includes(&self, place: &Place, epoch: i32) -> bool {
        self.has_topic_of(place) && self.epoch == epoch
    }
}

/// The origins of a group's records. Adding one removes those that have no records left.
#[derive(Default)]
pub struct Origins(Vec<(Origin, Arc<str>)>);

impl Origins {
    /// Returns the topic name for the records of a batch.
    pub fn topic_name(&mut self, place: &Place, epoch: i32) -> Arc<str> {
        let origin = Origin { topic_id: place.topic_id, epoch };
        let is_same = |(known, name): &&(Origin, _)| *known == origin && *name == place.name.topic;
        if let Some((_, name)) = self.0.iter().rfind(is_same) {
            return name.clone();
        }
        self.0.retain(|(_, name)| Arc::strong_count(name) > 1);
        let name = Arc::<str>::from(&*place.name.topic);
        self.0.push((origin, name.clone()));
        name
    }

    /// Returns a record's origin, or `None` if the application has built the record.
    #[inline]
    pub fn of(&self, record: &Record) -> Option<Origin> {
        self.0.iter().rfind(|(_, name)| Arc::ptr_eq(name, &record.topic)).map(|(origin, _)| *origin)
    }
}
