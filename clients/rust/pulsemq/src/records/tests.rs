//! Batches and keys, held to the golden vectors.

use serde_json::Value;

use super::*;

fn load(file: &str, list: &str) -> Vec<Value> {
    let text = std::fs::read(format!("../../../proto/testdata/vectors/{file}.json")).unwrap();
    serde_json::from_slice::<Value>(&text).unwrap()[list].as_array().unwrap().clone()
}

fn bytes(hex: &Value) -> Option<Bytes> {
    let hex = hex.as_str()?;
    (0..hex.len()).step_by(2).map(|i| u8::from_str_radix(&hex[i..i + 2], 16).ok()).collect()
}

fn number(n: &Value) -> i64 {
    n.as_i64().unwrap_or_else(|| n.as_str().unwrap().parse().unwrap())
}

fn golden(r: &Value) -> Record {
    let name = |h: &Value| String::from_utf8_lossy(&bytes(&h["key"]).unwrap()).into_owned();
    let headers = r["headers"].as_array().into_iter().flatten();
    Record {
        topic: "t".into(),
        partition: 0,
        offset: number(&r["offset"]),
        timestamp: number(&r["timestamp"]),
        key: bytes(&r["key"]),
        value: bytes(&r["value"]),
        headers: headers.map(|h| (name(h), bytes(&h["value"]))).collect(),
    }
}

fn read(batch: Bytes) -> crate::Result<Vec<Record>> {
    Batch::split(batch)?[0].records(&TopicPartition { topic: "t".into(), partition: 0 })
}

#[test]
fn batches_are_read() {
    for vector in [load("batches", "batches"), load("batches_foreign", "batches")].concat() {
        let batch = bytes(&vector["batch"]).unwrap();
        assert!(read(batch.slice(..batch.len() - 1)).is_err());
        let records = read(batch).unwrap();
        if let Some(wanted) = vector["records"].as_array() {
            assert_eq!(records, wanted.iter().map(golden).collect::<Vec<_>>());
        }
    }
}

#[test]
fn batches_are_built() {
    for vector in load("batches", "batches") {
        let (name, fields) = (&vector["name"], &vector["fields"]);
        if fields["codec"] != "none" || name == "stored" || name == "append time" {
            continue;
        }
        let mut builder = Builder::default();
        for record in vector["records"].as_array().unwrap() {
            builder.add(&Message::exact_copy(&golden(record)), usize::MAX);
        }
        let numbers = Numbers {
            producer_id: number(&fields["producer_id"]),
            producer_epoch: number(&fields["producer_epoch"]) as i16,
            sequence: number(&fields["base_sequence"]) as i32,
        };
        assert_eq!(Some(builder.seal().build(Compression::None, numbers)), bytes(&vector["batch"]));
    }
}

#[test]
fn keys_map_to_their_partitions() {
    for v in load("keys", "keys") {
        let found = partition_for(&bytes(&v["key"]).unwrap(), number(&v["partitions"]) as usize);
        assert_eq!(found, v["partition"]);
    }
}

#[test]
#[cfg(all(feature = "security", feature = "zstd"))]
fn frames_of_the_reference_libraries_are_read() {
    for file in std::fs::read_dir("../../conformance/frames").unwrap().flatten() {
        let name = file.file_name().into_string().unwrap();
        let [_, digest, kind] = name.split('.').collect::<Vec<_>>()[..] else { continue };
        let packed = std::fs::read(file.path()).unwrap().into();
        let content = codec::decompress(if kind == "lz4" { 3 } else { 4 }, &packed).expect(&name);
        let found = ring::digest::digest(&ring::digest::SHA256, &content);
        assert_eq!(found.as_ref()[..8], bytes(&digest.into()).unwrap(), "{name}");
    }
}
