//! The verbs for handlers, and for request and reply.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use pulsemq::*;

use crate::fields::Fields;
use crate::{Object, find};

/// The name of the error that ended each handler loop.
static ENDED: Mutex<BTreeMap<String, &str>> = Mutex::new(BTreeMap::new());

async fn work(number: i64, _: Record) -> Result<()> {
    if number == 0 {
        std::future::pending::<()>().await;
    }
    assert!(number >= 0, "refused");
    Ok(())
}

async fn echo(request: Record) -> Result<bytes::Bytes, &'static str> {
    request.value.filter(|value| value != "throw").ok_or("refused")
}

/// A handler that sends each message to another topic.
#[derive(Clone)]
struct Forward {
    producer: Producer,
    topic: String,
    observe: bool,
    give_up_after: Duration,
    /// The group in which the handler acks its own messages.
    acks_in: Option<Reader>,
}

impl Forward {
    fn new(f: &Fields) -> Option<Self> {
        let Object::Producer(producer, _) = &*find(&f.get::<String>("via")?) else { return None };
        let (topic, observe) = (f.text("to").into(), f.get("observe") == Some(true));
        let give_up_after = f.time("give_up_after").unwrap_or(Duration::MAX);
        Some(Self { producer: producer.clone(), topic, observe, give_up_after, acks_in: None })
    }

    async fn send(self, records: Vec<Record>) -> Result<()> {
        for record in records {
            let value = record.value.clone().unwrap_or_default();
            let delivery = self.producer.submit(Message::new(&self.topic, &value)).await?;
            if self.observe {
                _ = tokio::time::timeout(self.give_up_after, delivery).await;
            }
            if let Some(group) = &self.acks_in {
                group.ack(&record);
            }
        }
        Ok(())
    }
}

pub fn start_group(name: &str, group: Arc<GroupConsumer>, f: &Fields) {
    let acks_in = (f.get("ack") == Some(true)).then(|| Reader::clone(&group));
    let forward = Forward { acks_in, ..Forward::new(f).expect("via is a producer") };
    let batches = f.text("batches") == "true";
    run(name, async move {
        if batches {
            group.handle_batches(500, |batch| forward.clone().send(batch)).await
        } else {
            group.handle(|record| forward.clone().send(vec![record])).await
        }
    });
}

pub fn start(name: &str, client: &Client, queue: Arc<QueueConsumer>, f: &Fields) -> Result<()> {
    let (producer, reply_to) = (client.producer(Default::default())?, f.get::<String>("reply_to"));
    let forward = Forward::new(f);
    run(name, async move {
        if let Some(forward) = forward {
            return queue.handle(|record| forward.clone().send(vec![record])).await;
        }
        let Some(topic) = reply_to else { return queue.handle_typed(Json, work).await };
        while let Some(request) = queue.recv().await {
            producer.respond(request?, &[&topic], echo).await?;
        }
        Ok(())
    });
    Ok(())
}

fn run(name: &str, handling: impl Future<Output = Result<()>> + Send + 'static) {
    let name = name.to_string();
    ENDED.lock().unwrap().remove(&name);
    tokio::spawn(async move {
        let error = handling.await.err();
        ENDED.lock().unwrap().insert(name, error.as_ref().map_or("NONE", crate::error_name));
    });
}

pub fn status(name: &str) -> String {
    match ENDED.lock().unwrap().get(name) {
        Some(error) => format!("running=false ended={error}"),
        None => "running=true".into(),
    }
}

pub async fn request(client: &Client, f: &Fields) -> Result<String> {
    let requester = client.requester(f.text("reply_to")).await?;
    let message = Message::new(f.text("topic"), f.text("value"));
    match requester.request(message, f.time("timeout").unwrap_or_default()).await {
        Err(e) if e.kind() == ErrorKind::Reply => {
            Ok(format!("refused={}", e.to_string().contains("refused")))
        }
        reply => {
            Ok(format!("value={}", String::from_utf8_lossy(&reply?.value.unwrap_or_default())))
        }
    }
}
