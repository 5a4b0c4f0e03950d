//! Ten times as many calls cost about ten times the work, and leave nothing behind.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::net::Cluster;
use crate::net::fake::{Fake, batch};
use crate::protocol::{FetchRequest, FetchResponse, ProduceRequest, ProduceResponse};
use crate::records::Batch;
use crate::{Consumer, ErrorKind, Message, Producer, ProducerOptions, QueueConsumer, Requester};

const SECOND: Duration = Duration::from_secs(1);
const COUNTS: [usize; 2] = [200, 2000];

/// Counts wakeups. Its reference count shows how many wakers are still registered.
#[derive(Default)]
struct Wakeups(AtomicUsize);

impl Wake for Wakeups {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Relaxed);
    }
}

impl Wakeups {
    /// Polls a future that must wait, as if from a task of its own.
    fn start<F: Future + Unpin>(future: &mut F) -> Arc<Self> {
        let wakeups = Arc::<Self>::default();
        let (waker, future) = (Waker::from(wakeups.clone()), tokio::task::unconstrained(future));
        assert!(std::pin::pin!(future).poll(&mut Context::from_waker(&waker)).is_pending());
        wakeups
    }
}

/// Returns a cluster that acknowledges every batch.
async fn storing() -> Arc<Cluster> {
    let (fake, cluster) = Fake::start(16).await;
    tokio::spawn(async move {
        loop {
            if let Ok(call) = timeout(SECOND, fake.next::<ProduceRequest>()).await {
                call.respond(&ProduceResponse::default());
            }
        }
    });
    cluster
}

async fn tasks() -> usize {
    sleep(SECOND).await;
    Handle::current().metrics().num_alive_tasks()
}

async fn small_producer() -> Producer {
    let options = ProducerOptions { buffer_bytes: 1000, ..Default::default() };
    let producer = Producer::new(&storing().await, options).unwrap();
    producer.send(Message::new("t", "")).await.unwrap();
    producer
}

#[tokio::test(start_paused = true)]
async fn a_waiting_send_is_polled_a_few_times() {
    for count in COUNTS {
        let (producer, mut sends) = (small_producer().await, JoinSet::new());
        for _ in 0..count {
            let (producer, mut polls) = (producer.clone(), 0);
            let mut send =
                Box::pin(async move { producer.send(Message::new("t", &[0; 100])).await });
            sends.spawn(poll_fn(move |cx| {
                polls += 1;
                send.as_mut().poll(cx).map(|stored| stored.map(|_| polls).unwrap())
            }));
        }
        let polls: usize = sends.join_all().await.iter().sum();
        assert!(polls <= 5 * count, "{polls} polls for {count} sends");
    }
}

#[tokio::test(start_paused = true)]
async fn sends_that_are_no_longer_polled_do_not_block_the_next() {
    let producer = small_producer().await;
    let send = || Box::pin(producer.send(Message::new("t", &[0; 1000])));
    let mut suspended: Vec<_> = (0..50).map(|_| send()).collect();
    suspended.iter_mut().for_each(|send| _ = Wakeups::start(send));
    let began = tokio::time::Instant::now();
    timeout(SECOND, send()).await.unwrap().unwrap();
    assert!(began.elapsed() < SECOND);
}

#[tokio::test(start_paused = true)]
async fn timed_out_requests_leave_no_wakers_or_tasks() {
    let requester = Requester::open(&storing().await, "replies").await.unwrap();
    let request = || Box::pin(requester.request(Message::new("t", "").key("k"), SECOND));
    request().await.unwrap_err();
    let before = tasks().await;
    for count in COUNTS {
        let mut requests: Vec<_> = (0..count).map(|_| request()).collect();
        let mut wakeups: Vec<_> = requests.iter_mut().map(Wakeups::start).collect();
        sleep(SECOND / 2).await; // the requests are stored, and now wait for their replies
        wakeups.extend(requests.iter_mut().map(Wakeups::start));
        for request in requests {
            assert_eq!(request.await.unwrap_err().kind(), ErrorKind::NoReply);
        }
        assert!(wakeups.iter().all(|w| Arc::strong_count(w) == 1 && w.0.load(Relaxed) <= 1));
        assert_eq!(tasks().await, before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_reply_wakes_only_its_own_request() {
    let (fake, cluster) = Fake::start(1).await;
    let requester = Requester::open(&cluster, "replies").await.unwrap();
    let mut pending = Vec::new();
    for _ in 0..3 {
        let mut request = Box::pin(requester.request(Message::new("t", ""), 60 * SECOND));
        timeout(SECOND, &mut request).await.unwrap_err();
        let call = fake.next::<ProduceRequest>().await;
        call.respond(&ProduceResponse::default());
        sleep(SECOND).await;
        pending.push((
            Wakeups::start(&mut request),
            call.request::<ProduceRequest>().batch,
            request,
        ));
    }
    let name = cluster.topic("t").await.unwrap().place(0).name;
    let sent = Batch::split(pending[1].1.clone()).unwrap()[0].records(&name).unwrap();
    let batches = batch(0, &Message::from(&sent[0]));
    fake.next::<FetchRequest>().await.respond(&FetchResponse { batches, ..Default::default() });
    sleep(SECOND).await;
    assert_eq!(pending.iter().map(|p| p.0.0.load(Relaxed)).collect::<Vec<_>>(), [0, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn canceled_waits_leave_no_wakers() {
    let (_fake, cluster) = Fake::start(1).await;
    let consumer = Consumer::open(&cluster, &["t"], Default::default(), false).await.unwrap();
    let worker = QueueConsumer::new(&cluster, "q", &["t"], Default::default()).unwrap();
    let producer =
        Producer::new(&cluster, ProducerOptions { buffer_bytes: 1, ..Default::default() }).unwrap();
    let delivery = producer.submit(Message::new("t", "")).await.unwrap();
    for _ in 0..COUNTS[1] {
        let wakeups = [
            Wakeups::start(&mut Box::pin(consumer.recv())),
            Wakeups::start(&mut Box::pin(worker.recv())),
            Wakeups::start(&mut Box::pin(producer.send(Message::new("t", "")))),
            Wakeups::start(&mut Box::pin(producer.flush())),
            Wakeups::start(&mut delivery.clone()),
        ];
        assert_eq!(wakeups.map(|w| Arc::strong_count(&w)), [1; 5]);
    }
}

#[tokio::test(start_paused = true)]
async fn short_lived_producers_leave_no_tasks_or_memory() {
    let cluster = storing().await;
    let before = (tasks().await, Arc::strong_count(&cluster));
    for count in COUNTS {
        for _ in 0..count / 10 {
            let producer = Producer::new(&cluster, Default::default()).unwrap();
            producer.send(Message::new("t", "")).await.unwrap();
        }
        assert_eq!((tasks().await, Arc::strong_count(&cluster)), before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_send_does_not_overtake_waiting_sends() {
    let producer = small_producer().await;
    let submit = || Box::pin(producer.submit(Message::new("t", &[0; 1000])));
    let first = submit().await.unwrap();
    let mut waiting: Vec<_> = (0..10).map(|_| submit()).collect();
    waiting.iter_mut().for_each(|send| _ = Wakeups::start(send));
    first.await.unwrap();
    Wakeups::start(&mut submit());
}
