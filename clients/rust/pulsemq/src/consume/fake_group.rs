//! A broker for one consumer group member, for tests on tokio's paused clock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::net::fake::{Call, Fake, batch};
use crate::protocol::*;
use crate::waiting::Watched;
use crate::{GroupConsumer, GroupOptions, Message, test_log};

pub const SECOND: Duration = Duration::from_secs(1);
pub const MOMENT: Duration = Duration::from_millis(100);

/// The position of a batch's leader epoch, which its checksum doesn't cover.
const EPOCH_AT: usize = 12;

#[derive(Default)]
pub struct State {
    /// The number of records in each partition.
    pub records: i64,
    /// The first offset that retention has kept.
    pub earliest: i64,
    pub committed: BTreeMap<u32, i64>,
    /// The error of every commit.
    pub commit_error: Option<Code>,
    /// Whether commits get no response.
    pub ignores_commits: bool,
    /// Whether another member has taken the partitions over.
    pub fenced: bool,
    /// The error of the next fetch.
    pub fetch_error: Option<Code>,
    /// The log end of a truncation, which the next fetch reports.
    pub truncated_to: Option<i64>,
    pub is_member: bool,
    /// Each truncation starts a leader epoch at its offset.
    epoch_starts: Vec<i64>,
    assignment: GroupAssignment,
    applied: i64,
    subscription: Option<Call>,
}

#[derive(Clone, Default)]
pub struct FakeGroup(pub Arc<Watched<State>>);

impl FakeGroup {
    /// Starts a member that owns all partitions of the topic `t`.
    pub async fn start(
        partitions: u32,
        records: i64,
        options: GroupOptions,
    ) -> (Self, GroupConsumer) {
        test_log::start();
        let ((fake, cluster), broker) = (Fake::start(partitions as usize).await, Self::default());
        broker.0.lock().records = records;
        broker.assign(0..partitions);
        let server = broker.clone();
        tokio::spawn(async move {
            loop {
                let call = fake.0.wait(|state| state.calls.pop()).await;
                tokio::spawn(server.clone().serve(call));
            }
        });
        (broker, GroupConsumer::new(&cluster, "g", &["t"], options).unwrap())
    }

    pub fn assign(&self, partitions: std::ops::Range<u32>) {
        let partitions = partitions
            .map(|partition| AssignedPartition { partition, ..Default::default() })
            .collect();
        let assignment = &mut self.0.lock().assignment;
        assignment.version += 1;
        assignment.topics =
            vec![AssignedTopic { name: "t".into(), partitions, ..Default::default() }];
    }

    /// Returns whether the member has confirmed the newest assignment.
    pub fn has_handed_over(&self) -> bool {
        let state = self.0.lock();
        state.applied == state.assignment.version
    }

    /// Returns a partition's committed offset, which is 0 if it has none.
    pub fn committed(&self, partition: u32) -> i64 {
        self.0.lock().committed.get(&partition).copied().unwrap_or(0)
    }

    async fn serve(self, call: Call) {
        if call.is::<FetchRequest>() {
            return self.fetch(call);
        } else if call.is::<SubscribeRequest>() {
            return self.subscribe(call);
        } else if call.is::<HeartbeatRequest>() {
            self.0.lock().applied = call.request::<HeartbeatRequest>().applied;
            sleep(MOMENT).await;
        }
        let mut state = self.0.lock();
        let assignment = state.assignment.clone();
        if call.is::<JoinGroupRequest>() {
            state.is_member = true;
            call.respond(&JoinGroupResponse { assignment, ..Default::default() });
        } else if call.is::<HeartbeatRequest>() {
            call.respond(&HeartbeatResponse { assignment: Some(assignment), ..Default::default() });
        } else if call.is::<LeaveGroupRequest>() {
            state.is_member = false;
            call.respond(&LeaveGroupResponse::default());
        } else if call.is::<FetchOffsetsRequest>() {
            let partition = call.request::<FetchOffsetsRequest>().items[0].partition;
            let mut response =
                FetchOffsetsResponse { items: vec![Default::default()], ..Default::default() };
            response.items[0].committed = state.committed.get(&partition).copied().unwrap_or(-1);
            call.respond(&response);
        } else if call.is::<CommitOffsetRequest>() && state.fenced {
            call.reject(Code::STALE_EPOCH);
        } else if call.is::<CommitOffsetRequest>() {
            if state.ignores_commits {
                return;
            } else if let Some(code) = state.commit_error {
                return call.reject(code);
            }
            let item = call.request::<CommitOffsetRequest>().items.remove(0);
            state.committed.insert(item.partition, item.offset);
            let items = vec![Default::default()];
            call.respond(&CommitOffsetResponse { items, ..Default::default() });
        } else {
            call.reject(Code::UNKNOWN_COMMAND);
        }
    }

    /// Pushes no records. A partition that gets some is told to fetch again.
    fn subscribe(&self, call: Call) {
        let request: SubscribeRequest = call.request();
        call.respond(&SubscribeResponse::default());
        if request.credit_bytes > 0 {
            self.0.lock().subscription = Some(call);
        }
        for SubscribePartition { partition, offset, cookie, .. } in request.add {
            let broker = self.0.clone();
            tokio::spawn(async move {
                while broker.lock().records <= offset {
                    sleep(MOMENT).await;
                }
                let error =
                    Some(Failure { code: Code::PARTITION_UNAVAILABLE, ..Default::default() });
                let push = DeliverPush { partition, cookie, error, ..Default::default() };
                broker.lock().subscription.as_ref().unwrap().respond(&push);
            });
        }
    }

    fn fetch(&self, call: Call) {
        if let Some(code) = self.0.lock().fetch_error.take() {
            return call.reject(code);
        }
        let truncated_to = self.0.lock().truncated_to.take();
        if let Some(end_offset) = truncated_to {
            self.0.lock().epoch_starts.push(end_offset);
            let truncation = Some(Truncation { end_offset, ..Default::default() });
            return call.fail(&Failure {
                code: Code::LOG_TRUNCATED,
                truncation,
                ..Default::default()
            });
        }
        let offsets = call.request::<FetchRequest>().offset..self.0.lock().records;
        let earliest = self.0.lock().earliest;
        if offsets.start < earliest {
            let offsets = Some(OffsetRange { earliest, latest: offsets.end });
            let code = Code::OFFSET_OUT_OF_RANGE;
            return call.fail(&Failure { code, offsets, ..Default::default() });
        }
        let batches = offsets.flat_map(|offset| self.batch_at(offset)).collect();
        call.respond(&FetchResponse { batches, ..Default::default() });
    }

    fn batch_at(&self, offset: i64) -> Vec<u8> {
        let epoch = self.0.lock().epoch_starts.iter().filter(|start| **start <= offset).count();
        let mut data = batch(offset, &Message::new("t", "v")).to_vec();
        data[EPOCH_AT..][..4].copy_from_slice(&(epoch as i32).to_be_bytes());
        data
    }
}
