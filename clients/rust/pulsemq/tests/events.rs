//! The events that every SDK writes: `clients/conformance/events.json`.

use std::collections::BTreeMap;
use std::fmt::Debug;

use pulsemq::testing::Broker;
use pulsemq::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const TEXT: &str = "Zoë \"7\"\n😀";

#[derive(Debug, Deserialize, PartialEq, Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Event {
    Paid { order: String },
    Refunded { order: String, reason: String },
}

/// Checks what this SDK writes. Returns the other values that it reads, and the SDKs it cannot read.
async fn exchange<T>(client: &Client, name: &str, event: T) -> Result<(Vec<T>, String)>
where
    T: Debug + DeserializeOwned + PartialEq + Serialize,
{
    let file = std::fs::read("../../conformance/events.json").unwrap();
    let all: BTreeMap<String, BTreeMap<String, String>> = Json.deserialize(&file).unwrap();
    client.admin().create_topic(name, Default::default()).await?;
    client.producer(Default::default())?.typed(name, Json).send(&event).await?;
    let worker = client.queue_consumer(name, &[name], Default::default())?;
    let sent = Record::clone(&worker.recv().await.unwrap().unwrap());
    assert_eq!(sent.value.as_deref(), Some(all[name]["rust"].as_bytes()));
    assert!(sent.headers.is_empty());

    let (mut different, mut failed) = (Vec::new(), Vec::new());
    for (sdk, written) in &all[name] {
        match Deserializer::<T>::deserialize(&Json, written.as_bytes()) {
            Ok(read) if read == event => {}
            Ok(read) => different.push(read),
            Err(_) => failed.push(sdk.as_str()),
        }
    }
    Ok((different, failed.join(" ")))
}

fn field<T>(name: &str, value: T) -> BTreeMap<String, T> {
    [(name.into(), value)].into()
}

#[tokio::test]
async fn events_are_read_correctly_or_fail() -> Result<()> {
    let broker = Broker::start(&[]).unwrap();
    let client = Client::connect(broker.address()).await?;
    let refund = Event::Refunded { order: "o-7".into(), reason: TEXT.into() };
    assert_eq!(exchange(&client, "union", refund).await?, (vec![], "".into()));
    let account = field("id", (1_i64 << 53) + 1);
    assert_eq!(exchange(&client, "integer", account).await?, (vec![], "".into()));
    assert_eq!(exchange(&client, "string", TEXT.to_owned()).await?, (vec![], "dotnet java".into()));

    // The standard library has no decimal or calendar types, so these are strings.
    let invoice = field("total", "12345678901234567.89".to_owned());
    assert_eq!(exchange(&client, "decimal", invoice).await?, (vec![], "dotnet go java".into()));
    let at = |end: &str| field("at", format!("2026-01-02T03:04:05.678{end}"));
    let spellings = vec![at("+00:00"), at("000+00:00")];
    assert_eq!(exchange(&client, "time", at("Z")).await?, (spellings, "".into()));
    Ok(())
}
