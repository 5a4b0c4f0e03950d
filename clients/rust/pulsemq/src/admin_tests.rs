//! Admin calls while nodes shut down, on a paused clock.

use std::time::Duration;

use tokio::time::Instant;

use crate::net::fake::Fake;
use crate::protocol::*;
use crate::{Admin, ErrorKind};

async fn start() -> (Fake, Admin) {
    let (fake, cluster) = Fake::start(1).await;
    (fake, Admin(cluster))
}

/// Rejects a request, elects another leader, and accepts the request at another node.
async fn reject_once<R: Request>(fake: &Fake, response: impl Message) {
    let first = fake.next::<R>().await;
    let leader = first.node % 3 + 1;
    fake.0.lock().partitions[0] =
        MetadataPartition { leader, leader_epoch: 2, ..Default::default() };
    first.reject(Code::SHUTTING_DOWN);
    let second = fake.next::<R>().await;
    assert_ne!(second.node, first.node);
    second.respond(&response);
}

#[tokio::test(start_paused = true)]
async fn a_change_that_a_stopping_node_rejects_goes_to_another_node() {
    let (fake, admin) = start().await;
    let broker = reject_once::<CreateTopicRequest>(&fake, CreateTopicResponse::default());
    tokio::join!(admin.create_topic("t", Default::default()), broker).0.unwrap();

    let (fake, admin) = start().await;
    let broker = reject_once::<DeleteRecordsRequest>(&fake, DeleteRecordsResponse::default());
    tokio::join!(admin.delete_records("t", 0, 1), broker).0.unwrap();

    let (fake, admin) = start().await;
    let broker = reject_once::<DeleteGroupRequest>(&fake, DeleteGroupResponse::default());
    tokio::join!(admin.delete_group("g"), broker).0.unwrap();

    let (fake, admin) = start().await;
    let broker = async {
        fake.next::<DescribeGroupRequest>().await.reject(Code::UNKNOWN_GROUP);
        fake.next::<FenceGroupRequest>().await.respond(&FenceGroupResponse::default());
        let done = CommitOffsetResponse { items: vec![Default::default()], ..Default::default() };
        reject_once::<CommitOffsetRequest>(&fake, done).await;
    };
    tokio::join!(admin.seek_group("g", "t", &[(0, 1)], false), broker).0.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_change_that_may_have_taken_effect_is_not_sent_again() {
    for code in [Some(Code::TIMED_OUT), None] {
        let (fake, admin) = start().await;
        let broker = async {
            let call = fake.next::<CreateTopicRequest>().await;
            code.map_or_else(|| fake.disconnect(call.node), |code| call.reject(code));
        };
        let e = tokio::join!(admin.create_topic("t", Default::default()), broker).0.unwrap_err();
        assert_eq!(e.kind(), code.map_or(ErrorKind::Disconnected, ErrorKind::Refused));
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_that_every_node_rejects_fails_at_the_request_timeout() {
    let ((fake, admin), began) = (start().await, Instant::now());
    tokio::spawn(async move {
        loop {
            fake.next::<CreateTopicRequest>().await.reject(Code::SHUTTING_DOWN);
        }
    });
    let e = admin.create_topic("t", Default::default()).await.unwrap_err();
    assert_eq!(e.code(), Code::SHUTTING_DOWN);
    assert!(began.elapsed().abs_diff(admin.limit()) <= Duration::from_secs(1));
}
