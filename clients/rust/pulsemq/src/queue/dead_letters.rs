//! Replaying and discarding one dead letter.

use tokio::time::Instant;

use crate::protocol::{DeadLetterRange, DeadLetterState, FetchRequest, MarkDeadLettersRequest};
use crate::records::Batch;
use crate::transaction::RETIRED;
use crate::waiting::Backoff;
use crate::{Admin, Code, Error, ErrorKind, Message, Record, Result, TopicPartition, Transaction};

impl Admin {
    /// Sends one message in a dead-letter topic back to the group in which it failed, exactly
    /// once. Returns false if it has been replayed or discarded, unless `again` is true. The broker
    /// must be at feature level 9.
    ///
    /// # Errors
    ///
    /// Fails if neither its topic nor its group uses this dead-letter topic, or the group no longer
    /// consumes that topic.
    pub async fn replay_dead_letter(
        &self,
        topic: &str,
        partition: u32,
        offset: i64,
        again: bool,
    ) -> Result<bool> {
        let letter = self.read(topic, partition, offset).await?;
        let (message, group) = self.replay_of(&letter).await?;
        let (began, mut backoff) = (Instant::now(), Backoff::RETRY);
        loop {
            let mut tx = Transaction::new(&self.0, Default::default());
            let attempt = async {
                let transaction = Some(tx.begin_now().await?);
                let request = MarkDeadLettersRequest { again, transaction, ..Default::default() };
                let state = DeadLetterState::REPLAYED;
                let marked = self.mark(topic, partition, offset, state, request).await?;
                if marked {
                    tx.replay(message.clone(), group).await?;
                }
                tx.commit().await.map(|()| marked)
            };
            // A failover or a lost connection aborts the transaction, along with its mark.
            match attempt.await {
                Err(e) if retired(&e) && began.elapsed() < self.limit() => backoff.wait(&e).await,
                result => return result,
            }
        }
    }

    /// Makes replays skip one message in a dead-letter topic. Returns false if it has already been
    /// replayed or discarded. The broker must be at feature level 9.
    pub async fn discard_dead_letter(
        &self,
        topic: &str,
        partition: u32,
        offset: i64,
    ) -> Result<bool> {
        self.mark(topic, partition, offset, DeadLetterState::DISCARDED, Default::default()).await
    }

    async fn mark(
        &self,
        topic: &str,
        partition: u32,
        offset: i64,
        state: DeadLetterState,
        mut request: MarkDeadLettersRequest,
    ) -> Result<bool> {
        let (base_offset, next_offset) = (offset, offset.saturating_add(1));
        request.ranges.push(DeadLetterRange {
            base_offset,
            next_offset,
            state,
            ..Default::default()
        });
        let request = |topic_id| MarkDeadLettersRequest { topic_id, partition, ..request };
        Ok(!self.ask_leader(topic, partition, request).await?.marked.is_empty())
    }

    async fn read(&self, topic: &str, partition: u32, offset: i64) -> Result<Record> {
        let request = |topic_id| FetchRequest {
            topic_id,
            partition,
            offset,
            leader_epoch: -1,
            last_epoch: -1,
            max_bytes: 1, // the broker returns at least one batch
            ..Default::default()
        };
        let name = TopicPartition { topic: topic.into(), partition };
        for batch in Batch::split(self.ask_leader(topic, partition, request).await?.batches)? {
            if let Some(found) = batch.records(&name)?.into_iter().find(|r| r.offset == offset) {
                return Ok(found);
            }
        }
        let text = format!("topic {topic:?} has no message {partition}@{offset}");
        Err(ErrorKind::Refused(Code::OFFSET_OUT_OF_RANGE).because(text))
    }

    /// Returns whether a group reads a topic, as a queue group or as a consumer group.
    async fn consumes(&self, group: &str, topic: &str) -> Result<bool> {
        Ok(self.describe_queue(group).await?.keys().any(|p| &*p.topic == topic)
            || self.group_offsets(group).await?.keys().any(|p| &*p.topic == topic))
    }

    /// Returns the message that replays a dead letter, and the group that it is for.
    async fn replay_of<'a>(&self, letter: &'a Record) -> Result<(Message<'a>, &'a str)> {
        let reject = |code, text: &str| Err(ErrorKind::Refused(code).because(text));
        let text = |name| std::str::from_utf8(letter.header(name)?).ok().filter(|s| !s.is_empty());
        let number = |name| text(name)?.parse::<i64>().ok().filter(|n| *n >= 0);
        let (Some(topic), Some(group), Some(partition), timestamp @ Some(_)) =
            (text("mq-topic"), text("mq-group"), number("mq-partition"), number("mq-timestamp"))
        else {
            return reject(Code::INVALID_REQUEST, "the message has no valid dead-letter headers");
        };
        // Anyone who may write to the dead-letter topic can make a message name any topic.
        let origin = self.describe_topic(topic).await?;
        if !origin.configs.iter().any(|s| s.key == "dead.letter.topic" && s.value == *letter.topic)
            && self.queue_config(group).await?.get("dead.letter.topic").map(String::as_str)
                != Some(&*letter.topic)
        {
            let text = format!("the message's topic {topic:?} does not use this dead-letter topic");
            return reject(Code::INVALID_REQUEST, &text);
        }
        match self.consumes(group, topic).await {
            Ok(false) => {
                let text =
                    format!("group {group:?} no longer consumes {topic:?}; start its workers");
                return reject(Code::UNKNOWN_GROUP, &text);
            }
            Err(e) if e.code() != Code::NOT_ALLOWED => return Err(e),
            _ => {}
        }
        let mut message = Message {
            topic,
            partition: (partition < origin.partitions.len() as i64).then_some(partition as u32),
            timestamp,
            id: text("mq-id").filter(|id| id.len() <= 255),
            priority: number("mq-priority").unwrap_or(0).min(3) as u8,
            ..letter.into()
        };
        message.headers.retain(|(name, _)| !name.starts_with("mq-"));
        Ok((message, group))
    }
}

/// Returns whether the broker ended a transaction, as opposed to rejecting its content.
fn retired(e: &Error) -> bool {
    e.kind() != ErrorKind::OutcomeUnknown && RETIRED.contains(&e.reason().unwrap_or(e).code())
}
