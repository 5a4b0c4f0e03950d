//! What waits to be delivered to a topic: scheduled records, and recurring schedules.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;

use crate::net::Role;
use crate::protocol::*;
use crate::records::SCHEDULE_PREFIX;
use crate::waiting::retry;
use crate::{Admin, Message, Result};

/// A cron schedule. Each occurrence sends one message, not one per node.
#[derive(Clone, Debug, Default)]
pub struct Schedule<'a> {
    /// The schedule's name, unique within its topic.
    pub name: &'a str,
    /// The cron expression: five fields, six with seconds first, or a shortcut such as `@daily`.
    pub cron: &'a str,
    /// An IANA time zone name, or an empty string for UTC.
    pub time_zone: &'a str,
    /// The policy for occurrences that were missed during downtime.
    pub catch_up: CatchUp,
    /// The message to send, including its topic. It can have a priority, but no ID, delay or TTL.
    pub message: Message<'a>,
}

/// Methods for delayed messages and cron schedules. They are retried until the request timeout.
impl Admin {
    /// Cancels the pending delayed messages that have any of these keys. One call accepts up to
    /// 1,000 keys.
    pub async fn cancel_by_key(&self, topic: &str, keys: &[impl AsRef<[u8]>]) -> Result<()> {
        self.cancel(topic, false, keys).await
    }

    /// Cancels the pending delayed messages that have any of these IDs. One call accepts up to
    /// 1,000 IDs.
    pub async fn cancel_by_id(&self, topic: &str, ids: &[&str]) -> Result<()> {
        self.cancel(topic, true, ids).await
    }

    async fn cancel(&self, topic: &str, by_id: bool, values: &[impl AsRef<[u8]>]) -> Result<()> {
        if values.is_empty() {
            return Ok(());
        }
        let request = |topic_id| {
            let values = values.iter().map(|value| Bytes::copy_from_slice(value.as_ref()));
            let matches = values.map(|value| ScheduledMatch { by_id, value, ..Default::default() });
            CancelScheduledRequest { topic_id, matches: matches.collect(), ..Default::default() }
        };
        self.ask_scheduler(topic, request).await.map(drop)
    }

    /// Lists the cron schedules and up to 1,000 delayed messages in delivery order. Pass an empty
    /// cursor for the first page, and the previous page's cursor after that. A limit of 0 does not
    /// require the `consume` permission.
    pub async fn describe_scheduled(
        &self,
        topic: &str,
        limit: u32,
        cursor: &[u8],
    ) -> Result<DescribeScheduledResponse> {
        if !self.has_schedule_topic(topic).await? {
            return Ok(DescribeScheduledResponse { next_due_ms: -1, ..Default::default() });
        }
        let request = |topic_id| DescribeScheduledRequest {
            topic_id,
            messages_max: limit,
            cursor: Bytes::copy_from_slice(cursor),
            ..Default::default()
        };
        self.ask_scheduler(topic, request).await
    }

    /// Creates or replaces a cron schedule and returns its next delivery time. That time is kept if
    /// the expression and time zone are unchanged, so every instance of an application can call
    /// this at startup. The message can have a priority, but no ID, delay or TTL.
    pub async fn set_schedule(&self, schedule: Schedule<'_>) -> Result<SystemTime> {
        let due = self.alter_schedule(schedule, false).await?.next_due_ms;
        Ok(UNIX_EPOCH + Duration::from_millis(due.max(0) as u64))
    }

    /// Deletes a cron schedule and returns whether it existed.
    pub async fn delete_schedule(&self, topic: &str, name: &str) -> Result<bool> {
        let named = Schedule { name, message: Message::new(topic, ""), ..Default::default() };
        Ok(self.has_schedule_topic(topic).await? && self.alter_schedule(named, true).await?.existed)
    }

    async fn alter_schedule(&self, s: Schedule<'_>, remove: bool) -> Result<AlterScheduleResponse> {
        let topic = s.message.topic;
        let schedule = RecurringSchedule {
            name: s.name.into(),
            cron: s.cron.into(),
            time_zone: s.time_zone.into(),
            catch_up: s.catch_up,
            message: encode(s.message)?,
            ..Default::default()
        };
        let request = |topic_id| AlterScheduleRequest {
            topic_id,
            remove,
            schedule: schedule.clone(),
            ..Default::default()
        };
        self.ask_scheduler(topic, request).await
    }

    /// METADATA would make it.
    async fn has_schedule_topic(&self, topic: &str) -> Result<bool> {
        match self.describe_topic(&[SCHEDULE_PREFIX, topic].concat()).await {
            Err(e) if matches!(e.code(), Code::UNKNOWN_TOPIC | Code::INVALID_NAME) => {
                self.topic(topic).await.map(|_| false)
            }
            found => found.map(|_| true),
        }
    }

    async fn ask_scheduler<R: Request>(
        &self,
        topic: &str,
        request: impl Fn([u8; 16]) -> R,
    ) -> Result<R::Response> {
        let place = self.topic(&[SCHEDULE_PREFIX, topic].concat()).await?.place(0);
        let request = request(place.topic_id);
        let attempt = || self.0.with_leader(Role::Produce, &place, |live| live.ask(&request));
        retry(self.limit(), attempt).await
    }
}

fn encode(mut m: Message<'_>) -> Result<ScheduledMessage> {
    m.keep_own_headers()?;
    m.add_attributes()?;
    let headers = m.headers.into_iter().map(|(name, value)| ScheduledHeader {
        key: name.into(),
        value: value.unwrap_or_default(),
        ..Default::default()
    });
    Ok(ScheduledMessage {
        partition: m.partition.map_or(-1, |number| number.try_into().unwrap_or(i32::MAX)),
        key: Bytes::copy_from_slice(m.key.unwrap_or_default()),
        value: Bytes::copy_from_slice(m.value.unwrap_or_default()),
        headers: headers.collect(),
        ..Default::default()
    })
}
