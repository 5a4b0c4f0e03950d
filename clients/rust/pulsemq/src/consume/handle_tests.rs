//! Only a handler's successful return finishes its messages.

use std::error::Error as _;
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::fake_group::{FakeGroup, MOMENT, SECOND};
use crate::{Code, ErrorKind, GroupConsumer, GroupOptions, Record, Result, test_log};

/// A running call, which the test ends.
struct Call {
    partition: u32,
    offsets: Vec<i64>,
    outcome: oneshot::Sender<std::io::Result<()>>,
}

impl Call {
    fn succeed(self) {
        self.outcome.send(Ok(())).expect("the call must not be canceled");
    }

    fn fail(self) {
        self.outcome.send(Err(std::io::Error::other("the database is down"))).unwrap();
    }

    fn is_canceled(&self) -> bool {
        self.outcome.is_closed()
    }
}

struct Loop {
    calls: mpsc::UnboundedReceiver<Call>,
    task: JoinHandle<Result<()>>,
}

impl Loop {
    fn start(group: &Arc<GroupConsumer>, batch_size: usize) -> Self {
        let (group, (started, calls)) = (group.clone(), mpsc::unbounded_channel());
        let handler = move |batch: Vec<Record>| {
            let (outcome, ended) = oneshot::channel();
            let offsets = batch.iter().map(|record| record.offset).collect();
            _ = started.send(Call { partition: batch[0].partition, offsets, outcome });
            async { ended.await.expect("the test keeps a running call") }
        };
        let task = tokio::spawn(async move { group.handle_batches(batch_size, handler).await });
        Self { calls, task }
    }

    async fn next(&mut self) -> Call {
        timeout(10 * SECOND, self.calls.recv()).await.expect("expected a call").unwrap()
    }

    async fn expect_no_call(&mut self) {
        assert!(!matches!(timeout(2 * SECOND, self.calls.recv()).await, Ok(Some(_))));
    }

    async fn end(self) -> Result<()> {
        timeout(10 * SECOND, self.task).await.expect("the loop must end").unwrap()
    }
}

async fn start(partitions: u32, records: i64, concurrency: u32) -> (FakeGroup, Arc<GroupConsumer>) {
    let (broker, group) = FakeGroup::start(partitions, records, Default::default()).await;
    (broker, group.with_concurrency(concurrency).into())
}

#[tokio::test(start_paused = true)]
async fn a_failed_batch_ends_the_loop_and_is_redelivered() {
    for concurrency in [1, 2] {
        let (broker, group) = start(1, 7, concurrency).await;
        let mut first = Loop::start(&group, 3);
        first.next().await.succeed();
        first.next().await.fail();
        let e = first.end().await.unwrap_err();
        assert_eq!(e.kind(), ErrorKind::Handler);
        assert!(e.source().unwrap().is::<std::io::Error>());
        group.commit().await.unwrap();
        assert_eq!(broker.committed(0), 3);

        let mut second = Loop::start(&group, 100);
        assert_eq!(second.next().await.offsets, [3, 4, 5, 6]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_finishes_nothing() {
    for (concurrency, in_future) in [(1, false), (1, true), (2, false), (2, true)] {
        let (broker, group) = start(1, 3, concurrency).await;
        let handler = |record: Record| {
            assert!(in_future || record.offset == 0);
            async move {
                assert_eq!(record.offset, 0);
                Result::<()>::Ok(())
            }
        };
        assert!(group.handle(handler).await.unwrap_err().to_string().contains("panicked"));
        group.close().await;
        assert_eq!(broker.committed(0), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_partition_delays_no_other_and_is_not_committed() {
    let (broker, group) = start(2, 3, 3).await;
    let mut handling = Loop::start(&group, 1);
    let slow = handling.next().await;
    let (slow_partition, other) = (slow.partition, 1 - slow.partition);
    for offset in 0..2 {
        let call = handling.next().await;
        assert_eq!((call.partition, call.offsets[0]), (other, offset));
        call.succeed();
    }
    let failing = handling.next().await;
    group.commit().await.unwrap();
    assert_eq!((broker.committed(slow_partition), broker.committed(other)), (0, 2));

    failing.fail();
    handling.expect_no_call().await;
    slow.succeed();
    handling.expect_no_call().await;
    handling.end().await.unwrap_err();
    group.close().await;
    assert_eq!((broker.committed(slow_partition), broker.committed(other)), (1, 2));
}

#[tokio::test(start_paused = true)]
async fn partitions_take_turns() {
    let (_broker, group) = start(2, 3, 1).await;
    sleep(SECOND).await;
    let (mut handling, mut previous) = (Loop::start(&group, 1), None);
    for _ in 0..6 {
        let call = handling.next().await;
        assert_ne!(previous.replace(call.partition), Some(call.partition));
        call.succeed();
    }
}

#[tokio::test(start_paused = true)]
async fn a_close_waits_for_a_call_until_its_deadline() {
    for (concurrency, in_time) in [(1, true), (1, false), (2, true), (2, false)] {
        let (broker, group) = start(1, 3, concurrency).await;
        let mut handling = Loop::start(&group, 1);
        let call = handling.next().await;
        tokio::join!(group.close_within(5 * SECOND), async {
            broker.assign(0..0);
            sleep(4 * SECOND).await;
            assert!(!broker.has_handed_over());
            if in_time {
                return call.succeed();
            }
            sleep(2 * SECOND).await;
            assert!(call.is_canceled());
        });
        handling.expect_no_call().await;
        handling.end().await.unwrap();
        group.commit().await.unwrap();
        assert_eq!(broker.committed(0), i64::from(in_time));
        assert_eq!(test_log::count("canceled a running handler"), usize::from(!in_time));
        test_log::take();
    }
}

#[tokio::test(start_paused = true)]
async fn a_rebalance_waits_for_a_call_until_its_deadline() {
    for in_time in [true, false] {
        let (broker, group) = start(1, 3, 1).await;
        let mut handling = Loop::start(&group, 1);
        let call = handling.next().await;
        broker.assign(0..0);
        sleep(44 * SECOND).await;
        assert!(!broker.has_handed_over());
        if in_time {
            call.succeed();
        } else {
            sleep(2 * SECOND).await;
            assert!(call.is_canceled());
        }
        handling.expect_no_call().await;
        assert!(broker.has_handed_over());
        assert_eq!(test_log::count("has moved before"), usize::from(!in_time));
        broker.assign(0..1);
        assert_eq!(handling.next().await.offsets, [i64::from(in_time)]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_poll_interval_applies_to_each_call() {
    let options = GroupOptions { poll_interval: 2 * SECOND, ..Default::default() };
    let (broker, group) = FakeGroup::start(2, 100, options).await;
    let group = Arc::new(group.with_concurrency(2));
    let mut handling = Loop::start(&group, 1);
    let hung = handling.next().await;
    for _ in 0..19 {
        handling.next().await.succeed();
        sleep(MOMENT).await;
    }
    assert!(!hung.is_canceled());
    sleep(SECOND).await;
    assert!(hung.is_canceled());
    assert_eq!(test_log::count("a handler did not return in time"), 1);
    assert_eq!(broker.committed(hung.partition), 0);
    assert!(broker.0.lock().is_member && !handling.task.is_finished());
}

/// Starts a call that nothing polls, as if its handler blocked a thread.
async fn start_blocked_call(group: &GroupConsumer) -> super::calls::Call {
    let (group, reader) = (&group.group, &group.group.reader);
    let start = group.state().wait(|state| {
        state.away_since = None;
        let record = reader.take(state, None)?.unwrap();
        let id = state.at_hand.take().unwrap().id;
        Some(super::calls::Call::start(reader, state, id, &record, tokio::time::Instant::now()))
    });
    timeout(10 * SECOND, start).await.expect("expected a message")
}

#[tokio::test(start_paused = true)]
async fn a_call_that_blocks_its_thread_keeps_a_full_consumer_out_of_its_group() {
    for (concurrency, loop_fails) in [(1, false), (2, true)] {
        let options = GroupOptions { poll_interval: 2 * SECOND, ..Default::default() };
        let (broker, group) = FakeGroup::start(2, 1, options).await;
        let group = Arc::new(group.with_concurrency(concurrency));
        let _blocked = start_blocked_call(&group).await;
        let mut handling = Loop::start(&group, 1);
        if loop_fails {
            handling.next().await.fail();
        }
        sleep(3 * SECOND).await;
        handling.expect_no_call().await;
        assert!(!broker.0.lock().is_member);
        assert_eq!((broker.committed(0), broker.committed(1)), (0, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_hung_call_is_repeated_and_its_late_end_is_ignored() {
    let options = GroupOptions { poll_interval: 8 * SECOND, ..Default::default() };
    let (broker, group) = FakeGroup::start(1, 2, options).await;
    let group = Arc::new(group.with_concurrency(3));
    let blocked = start_blocked_call(&group).await;
    let mut handling = Loop::start(&group, 1);
    sleep(8 * SECOND).await;
    let repeated = handling.next().await;
    assert_eq!(repeated.offsets, [0]);
    drop(blocked);
    handling.expect_no_call().await;
    assert_eq!(broker.committed(0), 0);
    repeated.succeed();
    assert_eq!(handling.next().await.offsets, [1]);
    group.commit().await.unwrap();
    assert_eq!(broker.committed(0), 1);
}

#[tokio::test(start_paused = true)]
async fn two_hung_calls_block_their_partition_but_no_handover() {
    let options = GroupOptions { poll_interval: 2 * SECOND, ..Default::default() };
    let (broker, group) = FakeGroup::start(1, 1, options).await;
    let group = Arc::new(group.with_concurrency(3));
    group.group.state().lock().calls.looping = true;
    let first = start_blocked_call(&group).await;
    let _second = start_blocked_call(&group).await;
    group.group.state().lock().calls.looping = false;
    let mut handling = Loop::start(&group, 1);
    sleep(5 * SECOND).await;
    handling.expect_no_call().await;
    assert_eq!(test_log::count("two calls of a partition are hung"), 1);
    broker.assign(0..0);
    sleep(SECOND).await;
    assert!(broker.has_handed_over());
    broker.assign(0..1);
    drop(first);
    assert_eq!(handling.next().await.offsets, [0]);
}

#[tokio::test(start_paused = true)]
async fn dropping_the_loop_cancels_its_calls() {
    for concurrency in [1, 2] {
        let (_broker, group) = start(1, 3, concurrency).await;
        let mut handling = Loop::start(&group, 2);
        let call = handling.next().await;
        assert_eq!(group.recv().await.unwrap().unwrap_err().kind(), ErrorKind::Invalid);
        assert_eq!(Loop::start(&group, 1).end().await.unwrap_err().kind(), ErrorKind::Invalid);
        handling.task.abort();
        sleep(MOMENT).await;
        assert!(call.is_canceled());
        assert_eq!(group.recv().await.unwrap().unwrap().offset, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_error_that_needs_a_decision_ends_the_loop() {
    for code in [Code::NOT_ALLOWED, Code::CORRUPT_RECORD, Code::INVALID_REQUEST] {
        let (broker, group) = start(1, 1, 1).await;
        broker.0.lock().fetch_error = Some(code);
        let mut handling = Loop::start(&group, 1);
        if code == Code::NOT_ALLOWED {
            assert_eq!(handling.next().await.offsets, [0]);
        } else {
            assert_eq!(handling.end().await.unwrap_err().code(), code);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn in_manual_mode_only_the_application_commits_the_messages_of_a_handler() {
    for closes in [true, false] {
        let (broker, group) = FakeGroup::start(1, 3, super::handover_tests::manual()).await;
        let group = Arc::new(group);
        let mut handling = Loop::start(&group, 1);
        handling.next().await.succeed();
        let second = handling.next().await;
        sleep(3 * SECOND).await;
        assert_eq!(broker.committed(0), 0);
        group.commit().await.unwrap();
        second.succeed();
        handling.next().await.succeed();
        sleep(3 * SECOND).await;
        if closes {
            group.close().await;
        } else {
            broker.assign(0..0);
            sleep(SECOND).await;
            assert!(broker.has_handed_over());
        }
        assert_eq!(broker.committed(0), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn in_manual_mode_a_handler_can_ack_the_messages_that_it_has_collected() {
    let (broker, group) = FakeGroup::start(1, 5, super::handover_tests::manual()).await;
    let mut rows = Vec::new();
    let handler = |record| {
        rows.push(record);
        if rows.len() == 3 {
            group.ack_batch(&std::mem::take(&mut rows));
        }
        async { Result::<()>::Ok(()) }
    };
    assert!(timeout(3 * SECOND, group.handle(handler)).await.is_err());
    assert_eq!(broker.committed(0), 3);
    group.ack(&rows[1]);
    sleep(2 * SECOND).await;
    assert_eq!(broker.committed(0), 3);
    group.ack(&rows[0]);
    sleep(2 * SECOND).await;
    assert_eq!(broker.committed(0), 5);
}
