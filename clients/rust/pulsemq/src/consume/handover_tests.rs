//! Rebalances, closes and the poll interval finish no message, and a commit never succeeds falsely.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;

use futures_core::Stream;
use tokio::time::{sleep, timeout};

use super::fake_group::{FakeGroup, MOMENT, SECOND};
use super::tests::next;
use crate::{Code, GroupConsumer, GroupOptions, Record, test_log};

const MOVED: &str = "has moved before its messages were committed";
const START_LOST: &str = "its start was not stored";

pub fn manual() -> GroupOptions {
    GroupOptions { commit_interval: None, ..Default::default() }
}

fn manual_from_latest() -> GroupOptions {
    let mut options = manual();
    options.consumer.start = crate::Start::Latest;
    options
}

/// Reads as a bulk writer does, until a read times out.
pub async fn collect(group: &GroupConsumer) -> Vec<Record> {
    let mut batch = vec![group.recv().await.unwrap().unwrap()];
    while let Ok(record) = timeout(MOMENT, group.recv()).await {
        batch.push(record.unwrap().unwrap());
    }
    batch
}

/// Polls the stream for a while, and expects no message.
async fn poll_idle(group: &mut GroupConsumer, time: std::time::Duration) {
    assert!(timeout(time, poll_fn(|cx| Pin::new(&mut *group).poll_next(cx))).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_rebalance_waits_for_the_messages_of_a_stream() {
    let (broker, mut group) = FakeGroup::start(1, 2, Default::default()).await;
    let running = [next(&mut group).await, next(&mut group).await];
    poll_idle(&mut group, MOMENT).await;
    broker.assign(0..0);
    poll_idle(&mut group, 10 * SECOND).await;
    assert!(!broker.has_handed_over());
    running.into_iter().for_each(crate::GroupDelivery::ack);
    poll_idle(&mut group, SECOND).await;
    assert!(broker.has_handed_over());
    assert_eq!(broker.committed(0), 2);
}

#[tokio::test(start_paused = true)]
async fn a_rebalance_waits_for_the_acks_after_reads_that_timed_out() {
    for first_batch in [false, true] {
        let (broker, group) = FakeGroup::start(1, 3, manual()).await;
        if !first_batch {
            group.commit().await.unwrap();
        }
        let batch = collect(&group).await;
        broker.assign(0..0);
        for _ in 0..50 {
            assert!(timeout(MOMENT, group.recv()).await.is_err());
        }
        sleep(10 * SECOND).await;
        assert!(!broker.has_handed_over(), "first batch: {first_batch}");
        group.ack_batch(&batch);
        sleep(SECOND).await;
        assert!(broker.has_handed_over());
        assert_eq!((broker.committed(0), test_log::count(MOVED)), (3, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_revoke_callback_can_ack_the_collected_messages() {
    for acks in [false, true] {
        let batch = Arc::new(std::sync::Mutex::new(Vec::new()));
        let collected = batch.clone();
        let flush: crate::OnRebalance = Arc::new(move |_, _, reader| {
            reader.ack_batch(collected.lock().unwrap().iter().filter(|_| acks))
        });
        let options = GroupOptions { on_rebalance: Some(flush), ..manual() };
        let (broker, group) = FakeGroup::start(1, 3, options).await;
        *batch.lock().unwrap() = collect(&group).await;
        broker.assign(0..0);
        sleep(SECOND).await;
        assert!(broker.has_handed_over());
        assert_eq!(broker.committed(0), if acks { 3 } else { 0 });
        assert_eq!(test_log::count(MOVED), usize::from(!acks));
        test_log::take();
        group.commit().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn the_poll_interval_runs_after_a_read_that_timed_out() {
    let options = GroupOptions { poll_interval: 2 * SECOND, ..manual() };
    let (broker, group) = FakeGroup::start(1, 3, options).await;
    group.ack_batch(&collect(&group).await);
    assert!(timeout(10 * SECOND, group.recv()).await.is_err());
    assert!(broker.0.lock().is_member, "a pending read stops the poll interval");
    sleep(3 * SECOND).await;
    assert!(!broker.0.lock().is_member);
    assert_eq!(test_log::count("did not poll or commit in time"), 1);
    broker.0.lock().records = 4;
    assert_eq!(group.recv().await.unwrap().unwrap().offset, 3);
}

#[tokio::test(start_paused = true)]
async fn a_commit_fails_if_its_batch_has_moved_although_the_last_read_timed_out() {
    for committed in [false, true] {
        let (broker, group) = FakeGroup::start(1, 3, manual()).await;
        let batch = collect(&group).await;
        if committed {
            group.ack_batch(&batch);
            group.commit().await.unwrap();
        }
        broker.assign(0..0);
        sleep(46 * SECOND).await;
        for _ in 0..2 {
            let error = group.commit().await.err().map(|e| e.code());
            assert_eq!(error, (!committed).then_some(Code::STALE_EPOCH));
        }
        assert!(timeout(MOMENT, group.recv()).await.is_err());
        group.commit().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_after_a_close_is_stored_or_fails() {
    for case in ["stored", "successor", "callback", "nothing new"] {
        let mut options = manual();
        if case == "callback" {
            options.on_rebalance = Some(Arc::new(|_, _, _| {}));
        }
        let (broker, group) = FakeGroup::start(1, 3, options).await;
        let batch = collect(&group).await;
        group.ack_batch(&batch[..2]);
        group.seek("t", 0, 2).unwrap();
        group.recv().await.unwrap().unwrap();
        if case == "nothing new" {
            group.commit().await.unwrap();
        }
        group.close().await;
        assert!(group.positions().is_empty());
        broker.0.lock().fenced = matches!(case, "successor" | "nothing new");
        let stored = matches!(case, "stored" | "nothing new");
        for _ in 0..2 {
            let error = group.commit().await.err().map(|e| e.code());
            assert_eq!(error, (!stored).then_some(Code::STALE_EPOCH), "{case}");
        }
        assert_eq!(broker.committed(0), if stored { 3 } else { 2 }, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_after_a_close_skips_the_message_of_a_loop_that_exited() {
    let (broker, group) = FakeGroup::start(1, 3, manual()).await;
    let mut records = group.records();
    records.recv().await.unwrap().unwrap().ack();
    let current = records.recv().await.unwrap().unwrap();
    group.close().await;
    drop((current, records));
    assert_eq!(group.commit().await.unwrap_err().kind(), crate::ErrorKind::Unfinished);
    group.commit().await.unwrap();
    assert_eq!(broker.committed(0), 1);
}

#[tokio::test(start_paused = true)]
async fn a_start_is_stored_unless_the_application_turns_that_off() {
    for start in [crate::Start::Latest, crate::Start::Time(std::time::UNIX_EPOCH)] {
        for commit_start in [Some(true), Some(false), None] {
            let mut options = manual();
            options.consumer.start = start;
            let (broker, mut group) = FakeGroup::start(1, 0, options).await;
            if let Some(commit_start) = commit_start {
                group = group.with_commit_start(commit_start);
            }
            sleep(SECOND).await;
            assert_eq!(broker.0.lock().committed.contains_key(&0), commit_start != Some(false));
            group.close().await;
            assert_eq!(test_log::count("commit"), 0);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_group_that_stores_its_start_commits_a_gap_before_it_reports_it() {
    let (broker, group) = FakeGroup::start(1, 8, manual_from_latest()).await;
    broker.0.lock().committed.insert(0, 2);
    broker.0.lock().earliest = 5;
    let e = group.recv().await.unwrap().unwrap_err();
    assert_eq!((e.code(), broker.committed(0)), (Code::OFFSET_OUT_OF_RANGE, 5));
}

#[tokio::test(start_paused = true)]
async fn a_gap_is_not_committed_after_an_open_message() {
    let (broker, group) = FakeGroup::start(1, 3, manual_from_latest()).await;
    broker.0.lock().committed.insert(0, 2);
    collect(&group).await;
    broker.0.update(|state| (state.earliest, state.records) = (5, 8));
    let e = group.recv().await.unwrap().unwrap_err();
    assert_eq!((e.code(), broker.committed(0)), (Code::OFFSET_OUT_OF_RANGE, 2));
}

#[tokio::test(start_paused = true)]
async fn a_close_retries_an_unstored_start_and_logs_a_failure() {
    for recovers in [true, false] {
        let (broker, group) = FakeGroup::start(1, 0, manual_from_latest()).await;
        broker.0.lock().commit_error = Some(Code::NOT_LEADER);
        sleep(SECOND).await;
        tokio::join!(group.close(), async {
            sleep(5 * SECOND).await;
            broker.0.lock().commit_error.take_if(|_| recovers);
        });
        assert_eq!(broker.0.lock().committed.contains_key(&0), recovers);
        assert_eq!(test_log::count(START_LOST), usize::from(!recovers));
    }
}

#[tokio::test(start_paused = true)]
async fn a_close_stores_a_start_whose_first_commit_is_still_pending() {
    let (broker, group) = FakeGroup::start(1, 0, manual_from_latest()).await;
    broker.0.lock().ignores_commits = true;
    sleep(SECOND).await;
    broker.0.lock().ignores_commits = false;
    assert!(broker.0.lock().committed.is_empty());
    group.close().await;
    assert!(broker.0.lock().committed.contains_key(&0));
}

#[tokio::test(start_paused = true)]
async fn a_rebalance_waits_only_for_the_starts_of_the_partitions_that_move() {
    let (broker, _group) = FakeGroup::start(2, 0, manual_from_latest()).await;
    broker.0.lock().commit_error = Some(Code::NOT_LEADER);
    sleep(SECOND).await;
    broker.assign(0..2);
    sleep(SECOND).await;
    assert!(broker.has_handed_over());
    broker.assign(0..1);
    sleep(3 * SECOND).await;
    assert!(!broker.has_handed_over());
    broker.0.lock().commit_error = None;
    sleep(3 * SECOND).await;
    assert!(broker.has_handed_over() && broker.0.lock().committed.contains_key(&1));
    assert_eq!(test_log::count(START_LOST), 0);
}

#[tokio::test(start_paused = true)]
async fn a_failed_assignment_callback_ends_the_consumer_before_it_reads() {
    for with_handler in [false, true] {
        let fail: crate::OnRebalance =
            Arc::new(|what, _, _| assert!(what != crate::Rebalance::Assigned, "no database"));
        let options = GroupOptions { on_rebalance: Some(fail), ..Default::default() };
        let (broker, group) = FakeGroup::start(1, 3, options).await;
        let e = if with_handler {
            group.handle(|_| async { Err("a message was read") }).await.unwrap_err()
        } else {
            let e = group.recv().await.unwrap().unwrap_err();
            assert!(group.recv().await.is_none());
            e
        };
        assert!(!e.temporary() && e.to_string().ends_with("no database"), "{e}");
        sleep(SECOND).await;
        assert!(!broker.0.lock().is_member);
        assert!(broker.0.lock().committed.is_empty());
    }
}
