//! Only an ack finishes a message that a read has returned.

use std::sync::Arc;

use tokio::time::{sleep, timeout};

use super::fake_group::{FakeGroup, MOMENT, SECOND};
use super::handover_tests::{collect, manual};
use super::tests::next;
use crate::{Error, ErrorKind, GroupConsumer, GroupOptions, Record, test_log};

async fn recv(group: &GroupConsumer) -> Record {
    group.recv().await.unwrap().unwrap()
}

#[track_caller]
fn expect_unfinished(e: Error, offset: i64) {
    assert!(e.kind() == ErrorKind::Unfinished && !e.temporary(), "{e}");
    assert!(e.to_string().starts_with(&format!("t/0 offset {offset} was not acked")), "{e}");
}

#[tokio::test(start_paused = true)]
async fn a_read_fails_without_an_ack_and_the_next_one_repeats_the_message() {
    let (broker, group) = FakeGroup::start(1, 3, Default::default()).await;
    group.ack(&recv(&group).await);
    for _ in 0..2 {
        assert_eq!(recv(&group).await.offset, 1);
        expect_unfinished(group.recv().await.unwrap().unwrap_err(), 1);
    }
    recv(&group).await;
    expect_unfinished(group.handle(async |_| Ok::<_, Error>(())).await.unwrap_err(), 1);
    group.close().await;
    assert_eq!(broker.committed(0), 1);
}

#[tokio::test(start_paused = true)]
async fn a_stream_commits_up_to_its_first_delivery_without_an_ack() {
    let (broker, mut group) = FakeGroup::start(1, 3, Default::default()).await;
    let (first, second) = (next(&mut group).await, next(&mut group).await);
    next(&mut group).await.ack();
    first.ack();
    sleep(2 * SECOND).await;
    assert_eq!(broker.committed(0), 1);
    second.ack();
    sleep(2 * SECOND).await;
    assert_eq!(broker.committed(0), 3);
    assert!(group.group.state().lock().unsettled().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_dropped_delivery_fails_the_next_read_once() {
    let (broker, mut group) = FakeGroup::start(1, 4, Default::default()).await;
    let (first, second) = (next(&mut group).await, next(&mut group).await);
    let (third, fourth) = (next(&mut group).await, next(&mut group).await);
    drop(second);
    first.ack();
    expect_unfinished(group.records().recv().await.unwrap().unwrap_err(), 1);
    let again = [next(&mut group).await, next(&mut group).await, next(&mut group).await];
    assert_eq!(again.each_ref().map(|delivery| delivery.offset), [1, 2, 3]);
    // The deliveries from before the error no longer count.
    drop(fourth);
    third.ack();
    assert!(timeout(SECOND, group.recv()).await.is_err());
    let [second, _third, _fourth] = again;
    second.ack();
    group.close().await;
    assert_eq!((broker.committed(0), test_log::count("offset 2 was not acked")), (2, 1));
}

#[tokio::test(start_paused = true)]
async fn a_drop_wakes_a_waiting_read() {
    let (_broker, mut group) = FakeGroup::start(1, 1, Default::default()).await;
    let delivery = next(&mut group).await;
    let (read, ()) = tokio::join!(timeout(2 * MOMENT, group.recv()), async {
        sleep(MOMENT).await;
        drop(delivery);
    });
    expect_unfinished(read.unwrap().unwrap().unwrap_err(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_exits_early_gives_its_message_back_without_an_error() {
    let (_broker, group) = FakeGroup::start(1, 2, Default::default()).await;
    for _ in 0..2 {
        let mut records = group.records();
        assert_eq!(records.recv().await.unwrap().unwrap().offset, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_never_acks_a_delivery() {
    for dropped in [false, true] {
        let (broker, mut group) = FakeGroup::start(1, 3, manual()).await;
        let first = next(&mut group).await;
        expect_unfinished(group.commit().await.unwrap_err(), 0);
        drop(first);
        next(&mut group).await.ack();
        let _second = (!dropped).then_some(next(&mut group).await);
        expect_unfinished(group.commit().await.unwrap_err(), 1);
        assert_eq!((broker.committed(0), next(&mut group).await.offset), (1, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_after_an_early_exit_stores_the_acks_and_fails_once() {
    for acked in [false, true] {
        let (broker, group) = FakeGroup::start(1, 3, Default::default()).await;
        let mut records = group.records();
        records.recv().await.unwrap().unwrap().ack();
        let last = records.recv().await.unwrap().unwrap();
        if acked {
            last.ack()
        } else {
            drop(last)
        }
        drop(records);
        if !acked {
            expect_unfinished(group.commit().await.unwrap_err(), 1);
            assert_eq!(broker.committed(0), 1);
        }
        group.commit().await.unwrap();
        assert_eq!(broker.committed(0), 1 + i64::from(acked));
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_succeeds_once_a_new_loop_has_acked_the_abandoned_message() {
    let (broker, group) = FakeGroup::start(1, 1, Default::default()).await;
    let mut records = group.records();
    drop((records.recv().await, records));
    group.records().recv().await.unwrap().unwrap().ack();
    group.commit().await.unwrap();
    assert_eq!(broker.committed(0), 1);
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_never_acks_backs_off_until_it_finishes_a_message() {
    let (_broker, group) = FakeGroup::start(1, 3, Default::default()).await;
    let fail_and_read = async |offset| {
        expect_unfinished(group.recv().await.unwrap().unwrap_err(), offset);
        sleep(SECOND).await;
        let began = tokio::time::Instant::now();
        (recv(&group).await, began.elapsed())
    };
    for offset in 0..2 {
        recv(&group).await;
        assert!(fail_and_read(offset).await.1.is_zero());
        assert!((10..=21).contains(&fail_and_read(offset).await.1.as_millis()));
        for _ in 0..6 {
            fail_and_read(offset).await;
        }
        let (record, waited) = fail_and_read(offset).await;
        assert!((SECOND / 2..=SECOND).contains(&waited), "{waited:?}");
        group.ack(&record);
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_fails_for_collected_messages_without_an_ack() {
    let (broker, group) = FakeGroup::start(1, 3, manual()).await;
    collect(&group).await;
    expect_unfinished(group.commit().await.unwrap_err(), 0);
    assert_eq!(broker.committed(0), 0);
    group.ack_batch(&collect(&group).await);
    group.commit().await.unwrap();
    assert_eq!(broker.committed(0), 3);
}

#[tokio::test(start_paused = true)]
async fn a_message_that_is_open_for_the_poll_interval_fails_a_waiting_read() {
    for usual in [manual(), GroupOptions::default()] {
        let options = GroupOptions { poll_interval: 5 * SECOND, ..usual };
        let (broker, mut group) = FakeGroup::start(1, 2, options).await;
        sleep(2 * SECOND).await;
        let (_kept, began) = (next(&mut group).await, tokio::time::Instant::now());
        next(&mut group).await.ack();
        expect_unfinished(group.recv().await.unwrap().unwrap_err(), 0);
        assert!((5..=6).contains(&began.elapsed().as_secs()));
        assert_eq!((recv(&group).await.offset, broker.committed(0)), (0, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn manual_mode_commits_nothing_before_its_first_ack() {
    let (broker, group) = FakeGroup::start(1, 3, manual()).await;
    let batch = collect(&group).await;
    sleep(3 * SECOND).await;
    assert!(broker.0.lock().committed.is_empty());
    group.ack(&batch[0]);
    sleep(2 * SECOND).await;
    assert_eq!(broker.committed(0), 1);
}

#[tokio::test(start_paused = true)]
async fn a_commit_in_a_revoke_callback_does_not_ack_the_last_read() {
    let consumer = Arc::new(std::sync::OnceLock::<GroupConsumer>::new());
    let own = consumer.clone();
    let commit: crate::OnRebalance = Arc::new(move |what, _, _| {
        if what == crate::Rebalance::Revoked {
            tokio::runtime::Handle::current().block_on(own.get().unwrap().commit()).unwrap();
        }
    });
    let options = GroupOptions { on_rebalance: Some(commit), ..Default::default() };
    let (broker, group) = FakeGroup::start(1, 2, options).await;
    let group = consumer.get_or_init(|| group);
    group.ack(&recv(group).await);
    recv(group).await;
    group.close().await;
    assert_eq!(broker.committed(0), 1);
}

#[tokio::test(start_paused = true)]
async fn a_late_ack_of_a_truncated_record_does_not_finish_its_successor() {
    for reassigned in [false, true] {
        let (broker, group) = FakeGroup::start(1, 2, manual()).await;
        let old = collect(&group).await;
        broker.0.update(|state| (state.truncated_to, state.records) = (Some(1), 3));
        group.recv().await.unwrap().unwrap_err();
        if reassigned {
            broker.assign(0..0);
            sleep(50 * SECOND).await;
            broker.assign(0..1);
        }
        let new = collect(&group).await;
        group.ack_batch(&old);
        sleep(2 * SECOND).await;
        assert_eq!(broker.committed(0), 1);
        group.ack_batch(&new);
        sleep(2 * SECOND).await;
        assert_eq!(broker.committed(0), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn an_ack_from_before_a_truncation_covers_only_a_message_that_was_kept() {
    let (broker, mut group) = FakeGroup::start(1, 2, Default::default()).await;
    let (kept, truncated) = (next(&mut group).await, next(&mut group).await);
    broker.0.update(|state| (state.truncated_to, state.records) = (Some(1), 3));
    let e = group.recv().await.unwrap().unwrap_err();
    assert_eq!(e.notice().unwrap().goes_on_at, Some(1));
    let new = next(&mut group).await;
    kept.ack();
    truncated.ack();
    sleep(2 * SECOND).await;
    assert_eq!((new.offset, broker.committed(0)), (1, 1));
    new.ack();
    sleep(2 * SECOND).await;
    assert_eq!(broker.committed(0), 2);
}

#[tokio::test(start_paused = true)]
async fn loops_that_keep_exiting_at_one_message_cause_one_warning() {
    let (_broker, group) = FakeGroup::start(1, 2, Default::default()).await;
    for warnings in [0, 1, 1] {
        let mut records = group.records();
        drop(records.recv().await.unwrap().unwrap());
        drop(records);
        assert_eq!(test_log::count("two loops in a row"), warnings);
    }
}
