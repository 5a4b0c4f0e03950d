//! The adapter for the conformance kit: `clients/conformance/README.md`.

mod bulk;
mod fields;
mod handlers;
mod reads;
mod schedules;
mod transactions;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use fields::{Fields, decode};
use pulsemq::*;
use reads::Reads;

enum Object {
    Client(Client),
    Producer(Producer, tokio::sync::Mutex<Vec<Result<Delivery>>>),
    Consumer(Consumer),
    Group(Arc<GroupConsumer>, Arc<Mutex<[usize; 3]>>, Reads), // partitions by Rebalance
    Decoding(GroupConsumer, tokio::sync::Mutex<Option<Records>>),
    /// The flag is set if the last job is held, or was passed to a transaction.
    Queue(Client, Arc<QueueConsumer>, tokio::sync::Mutex<Option<QueueMessage>>, AtomicBool),
    Transaction(transactions::Remote),
}

static OBJECTS: Mutex<BTreeMap<String, Arc<Object>>> = Mutex::new(BTreeMap::new());

const CLOSED: &str = "error=CLOSED";
const UNSUPPORTED: &str = "error=UNSUPPORTED";

fn done<T>(_: T) -> String {
    String::new()
}

fn list(name: &str, items: impl IntoIterator<Item: ToString>) -> String {
    format!("{name}={}", items.into_iter().map(|i| i.to_string()).collect::<Vec<_>>().join(","))
}

fn encode(data: Option<&[u8]>) -> String {
    data.map_or("null".into(), |data| format!("x{:x}", bytes::Bytes::copy_from_slice(data)))
}

fn show(r: &Record) -> String {
    let Record { partition, offset, timestamp, .. } = r;
    let header = |(k, v): &Header| encode(Some(k.as_bytes())) + ":" + &encode(v.as_deref());
    let (key, value) = (encode(r.key.as_deref()), encode(r.value.as_deref()));
    let place = format!("partition={partition} offset={offset} timestamp={timestamp}");
    format!("{place} key={key} value={value} {}", list("headers", r.headers.iter().map(header)))
}

fn error_name(e: &Error) -> &'static str {
    match e.kind() {
        ErrorKind::Refused(code) => code.info().map_or("OTHER", |info| info.0),
        ErrorKind::Closed => "CLOSED",
        ErrorKind::Unfinished => "UNFINISHED",
        ErrorKind::Handler => {
            std::error::Error::source(e).and_then(|e| e.downcast_ref()).map_or("OTHER", error_name)
        }
        ErrorKind::BufferFull => "BUFFER_FULL",
        ErrorKind::DeliveryTimeout => "DELIVERY_TIMEOUT",
        ErrorKind::Unreachable => "UNREACHABLE",
        _ => "OTHER",
    }
}

async fn administer(admin: Admin, verb: &str, f: &Fields) -> Result<String> {
    let (topic, group, config) = (f.text("topic"), f.text("group"), &f.pairs("config"));
    let (partition, partitions) = (f.number("partition"), f.number("partitions"));
    match verb {
        "create_topic" => admin
            .create_topic(topic, TopicOptions { partitions, replicas: 0, config })
            .await
            .map(done),
        "create_queue" if f.get("update") == Some(true) => admin
            .create_or_update_queue(topic, group, TopicOptions { partitions, replicas: 0, config })
            .await
            .map(done),
        "create_queue" => admin
            .create_queue(topic, group, TopicOptions { partitions, replicas: 0, config })
            .await
            .map(done),
        "alter_topic" if f.get("allow_data_loss") == Some(true) => {
            let partitions = f.get("partitions");
            admin.alter_topic_allowing_data_loss(topic, partitions, config, &[]).await.map(done)
        }
        "alter_topic" => admin.alter_topic(topic, f.get("partitions"), config, &[]).await.map(done),
        "delete_topic" => admin.delete_topic(topic).await.map(done),
        "describe_topic" => {
            let found = admin.describe_topic(topic).await?;
            let values =
                found.configs.iter().filter(|c| c.key == f.text("setting")).map(|c| &c.value);
            Ok(format!("partitions={} {}", found.partitions.len(), list("setting", values)))
        }
        "topics" => Ok(list("names", admin.topics().await?.iter().map(|t| &t.name))),
        "groups" => Ok(list("names", admin.groups().await?.iter().map(|g| &g.group))),
        "offsets" => Ok(list("offsets", admin.offsets(topic, f.start("at")).await?)),
        "delete_records" => {
            admin.delete_records(topic, partition, f.number("before")).await.map(done)
        }
        "describe_group" => Ok(list("members", [admin.describe_group(group).await?.members.len()])),
        "group_offsets" => {
            Ok(list("offsets", admin.group_offsets(group).await?.values().map(|p| p.committed)))
        }
        "seek_group" => admin
            .seek_group(group, topic, &[(partition, f.number("offset"))], false)
            .await
            .map(done),
        "delete_group" => admin.delete_group(group).await.map(done),
        "describe_queue" => {
            let all = admin.describe_queue(group).await?;
            let sums = all.values().fold((0, 0), |(a, l), p| (a + p.available, l + p.leased));
            let hold: u8 = all.values().map(|p| p.hold.0).sum();
            Ok(format!("available={} leased={} hold={hold}", sums.0, sums.1))
        }
        "alter_queue" => {
            let set: Vec<_> = config.iter().copied().filter(|c| !c.1.is_empty()).collect();
            let unset: Vec<_> = config.iter().filter(|c| c.1.is_empty()).map(|c| c.0).collect();
            if f.get("allow_data_loss") == Some(true) {
                admin.alter_queue_allowing_data_loss(group, &set, &unset).await.map(done)
            } else {
                admin.alter_queue(group, &set, &unset).await.map(done)
            }
        }
        "pause_queue" => admin.pause_queue(group).await.map(done),
        "resume_queue" => admin.resume_queue(group).await.map(done),
        "queue_config" => {
            Ok(list("setting", admin.queue_config(group).await?.get(f.text("setting"))))
        }
        _ => schedules::call(admin, verb, f).await,
    }
}

async fn submit(producer: &Producer, taken: &mut Vec<Result<Delivery>>, f: &Fields) {
    for value in f.text("values").split(',') {
        let (key, value) = (decode(f.text("key")), decode(value));
        let delivery = producer.submit(f.message(key.as_deref(), value.as_deref())).await;
        if f.get("unobserved") != Some(true) {
            taken.push(delivery);
        }
    }
}

fn find(name: &str) -> Arc<Object> {
    OBJECTS.lock().unwrap()[name].clone()
}

async fn results(taken: Vec<Result<Delivery>>) -> String {
    let mut results = Vec::new();
    for delivery in taken {
        results.push(match async { delivery?.await }.await {
            Ok(Stored { partition, offset, durability, duplicate, scheduled }) => {
                let durability = ["none", "batch", "sync"][usize::from(durability.0)];
                format!("{partition}:{}:{durability}:{duplicate}:{scheduled}", offset.unwrap_or(-1))
            }
            Err(e) => error_name(&e).into(),
        });
    }
    list("results", results)
}

async fn read(reads: &Reads, verb: &str, f: &Fields) -> Result<String> {
    let (reader, topic, partition) = (&reads.reader, f.text("topic"), f.number("partition"));
    match verb {
        "next" => Ok(reads.recv(f).await.transpose()?.as_ref().map_or(CLOSED.into(), show)),
        "poll" => bulk::poll(reads, f).await,
        "take" => bulk::take(reads, f.number("count"), f).await,
        "seek" => reader.seek(topic, partition, f.number("offset")).map(done),
        "pause" => reader.pause(topic, partition).map(done),
        "resume" => reader.resume(topic, partition).map(done),
        _ => Ok(UNSUPPORTED.into()),
    }
}

fn settle(last: &mut Option<QueueMessage>, f: &Fields) -> Settling {
    let (message, delay) =
        (last.take().expect("next comes first"), f.time("delay").unwrap_or_default());
    match f.text("as") {
        "nack" => message.nack(delay, f.text("reason")),
        "reject" => message.reject(f.text("reason")),
        "release" => message.release(),
        "snooze" => message.snooze(delay),
        "extend" => last.insert(message).extend(delay),
        _ => message.ack(),
    }
}

async fn call(name: &str, verb: &str, f: &Fields) -> Result<String> {
    let (timeout, untimed) = (f.time("timeout").unwrap_or_default(), f.time("timeout").is_none());
    match (&*find(name), verb) {
        (Object::Client(client), "close") if untimed => client.close().await?,
        (Object::Client(client), "close") => client.close_within(timeout).await?,
        (Object::Client(_), "mark_memory") => bulk::mark_memory(),
        (Object::Client(_), "retained_memory") => return Ok(bulk::retained_memory()),
        (Object::Client(client), "request") => return handlers::request(client, f).await,
        (Object::Client(client), _) => return administer(client.admin(), verb, f).await,
        (Object::Producer(producer, _), "close") if untimed => producer.close().await?,
        (Object::Producer(producer, _), "close") => producer.close_within(timeout).await?,
        (Object::Producer(producer, _), "flush") => producer.flush().await?,
        (Object::Producer(p, taken), "submit") => submit(p, &mut *taken.lock().await, f).await,
        (Object::Producer(_, taken), _) => {
            return Ok(results(taken.lock().await.split_off(0)).await);
        }
        (Object::Consumer(consumer), "close") => consumer.close().await,
        (Object::Consumer(consumer), _) => {
            return read(&Reads::of_consumer(consumer), verb, f).await;
        }
        (Object::Group(group, ..), "close") => group.close_within(timeout).await,
        (Object::Group(group, _, reads), "commit") => {
            reads.ack_returned();
            group.commit().await?
        }
        (Object::Group(.., reads), "ack") => reads.ack_held(f),
        (Object::Group(group, _, reads), "leave") => reads.leave(group).await?,
        (Object::Group(group, ..), "handle") => handlers::start_group(name, group.clone(), f),
        (Object::Group(_, told, _), "assignment") => {
            let [assigned, revoked, lost] = *told.lock().unwrap();
            return Ok(format!(
                "owned={} revoked={revoked} lost={lost}",
                assigned - revoked - lost
            ));
        }
        (Object::Transaction(remote), _) => return Ok(remote.call(verb, f).await),
        (Object::Group(..) | Object::Queue(..), "handling") => return Ok(handlers::status(name)),
        (Object::Group(.., reads), _) => return read(reads, verb, f).await,
        (Object::Decoding(group, _), "close") => group.close_within(timeout).await,
        (Object::Decoding(group, current), _) => {
            let mut current = current.lock().await;
            let mut records = current.take().unwrap_or_else(|| group.records());
            let Some(record) = records.recv().await.transpose()? else { return Ok(CLOSED.into()) };
            record.decode::<i64>(&Json)?;
            let shown = show(&record);
            record.ack();
            *current = Some(records);
            return Ok(shown);
        }
        (Object::Queue(client, queue, ..), "handle") => {
            handlers::start(name, client, queue.clone(), f)?
        }
        (Object::Queue(_, queue, ..), "close") => queue.close_within(timeout).await,
        // An outcome consumes its job, so a second one does not compile.
        (Object::Queue(_, _, last, _), "settle") if last.lock().await.is_none() => {
            return Ok(UNSUPPORTED.into());
        }
        (Object::Queue(_, _, last, _), "settle") => settle(&mut *last.lock().await, f).await?,
        (Object::Queue(_, queue, last, transacted), _) => {
            let mut last = last.lock().await;
            // A loop in Rust acks explicitly, and drops a job that it passed to a transaction.
            let transacted = transacted.swap(f.get("hold") == Some(true), Ordering::Relaxed);
            last.take().filter(|_| !transacted).map(QueueMessage::ack);
            *last = queue.recv().await.transpose()?;
            return Ok(last
                .as_ref()
                .map_or(CLOSED.into(), |m| format!("attempt={} {}", m.attempt(), show(m))));
        }
    }
    Ok(String::new())
}

async fn serve(name: &str, verb: &str, f: &Fields) -> Result<String> {
    let client = || match &*find(f.text("client")) {
        Object::Client(client) => client.clone(),
        _ => panic!("the object is not a client"),
    };
    let (group, topics) = (f.text("group"), &[f.text("topic")]);
    let made = match verb {
        "connect" => Object::Client(Client::connect_with(f.text("brokers"), f.connect()?).await?),
        "producer" => Object::Producer(client().producer(f.producer())?, Default::default()),
        "consumer" => Object::Consumer(client().consumer(topics, f.consumer()).await?),
        "queue" => Object::Queue(
            client(),
            client().queue_consumer(group, topics, f.queue())?.into(),
            None.into(),
            false.into(),
        ),
        "transaction" => Object::Transaction(transactions::Remote::start(client(), f)),
        "group" if f.text("decode") == "json" => Object::Decoding(
            client().group_consumer(group, topics, Default::default())?,
            None.into(),
        ),
        "group" => {
            let told = Arc::new(Mutex::new([0; 3]));
            let (counts, callbacks) = (told.clone(), f.text("callbacks").to_owned());
            let assign_delay = f.time("assign_delay").unwrap_or_default();
            let options = f.group(Arc::new(move |what, all, _| {
                counts.lock().unwrap()[what as usize] += all.len();
                if what == Rebalance::Assigned {
                    std::thread::sleep(assign_delay);
                }
                let revoke_throws = callbacks == "throw_on_revoke" && what != Rebalance::Assigned;
                assert!(callbacks != "throw" && !revoke_throws, "refused");
            }));
            let manual = options.commit_interval.is_none();
            let group = client().group_consumer(group, topics, options)?;
            let reads = Reads::of_group(&group, manual);
            Object::Group(group.into(), told, reads)
        }
        _ => return call(name, verb, f).await,
    };
    Ok(done(OBJECTS.lock().unwrap().insert(name.into(), made.into())))
}

fn main() -> std::io::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    for line in std::io::stdin().lines() {
        let line = line?;
        runtime.spawn(async move {
            let words: Vec<_> = line.split(' ').collect();
            let fields = Fields(
                words
                    .iter()
                    .filter_map(|w| w.split_once('='))
                    .map(|(k, v)| (k.into(), v.into()))
                    .collect(),
            );
            let answer = serve(words[1], words[2], &fields).await.unwrap_or_else(|e| {
                let stopped = list("stopped", e.notice().map(|n| n.goes_on_at.is_none()));
                let (name, text) = (error_name(&e), e.to_string());
                let flags =
                    format!("retriable={} maybe_settled={}", e.retriable(), e.maybe_settled());
                format!("error={name} {flags} {stopped} text={text:?}")
            });
            println!("{} {answer}", words[0]);
        });
    }
    Ok(())
}
