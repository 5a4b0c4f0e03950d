//! The fields of a request, and the options that they stand for.

use std::collections::HashMap;
use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};

use pulsemq::*;

pub struct Fields(pub HashMap<String, String>);

pub fn decode(text: &str) -> Option<Vec<u8>> {
    let hex = text.strip_prefix('x')?;
    (0..hex.len()).step_by(2).map(|i| u8::from_str_radix(&hex[i..i + 2], 16).ok()).collect()
}

impl Fields {
    pub fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub fn get<T: FromStr>(&self, name: &str) -> Option<T> {
        self.0.get(name)?.parse().ok()
    }

    pub fn number<T: FromStr + Default>(&self, name: &str) -> T {
        self.get(name).unwrap_or_default()
    }

    pub fn time(&self, name: &str) -> Option<Duration> {
        self.get(name).map(Duration::from_millis)
    }

    pub fn when(&self, at: &str, after: &str) -> Option<When> {
        self.time(at).map(|since| (UNIX_EPOCH + since).into()).or(self.time(after).map(When::from))
    }

    pub fn pairs(&self, name: &str) -> Vec<(&str, &str)> {
        self.text(name).split(',').filter_map(|pair| pair.split_once(':')).collect()
    }

    pub fn start(&self, name: &str) -> Start {
        match self.text(name).trim_start_matches("time:").parse() {
            Ok(ms) => Start::Time(UNIX_EPOCH + Duration::from_millis(ms)),
            Err(_) if self.text(name) == "latest" => Start::Latest,
            Err(_) => Start::Earliest,
        }
    }

    pub fn message<'a>(&'a self, key: Option<&'a [u8]>, value: Option<&'a [u8]>) -> Message<'a> {
        let name = |hex| String::from_utf8_lossy(&decode(hex).unwrap_or_default()).into_owned();
        let headers = self.pairs("headers").into_iter();
        Message {
            topic: self.text("topic"),
            partition: self.get("partition"),
            timestamp: self.get("timestamp"),
            key,
            value,
            headers: headers.map(|(k, v)| (name(k), decode(v).map(Into::into))).collect(),
            id: Some(self.text("id")),
            deliver: self.when("deliver_at", "delay"),
            expire: self.when("expires_at", "ttl"),
            priority: self.number("priority"),
        }
    }

    pub fn connect(&self) -> Result<ConnectOptions> {
        let usual = ConnectOptions::default();
        let [ca, cert, key] = ["ca", "cert", "cert_key"].map(|f| std::fs::read(self.text(f)).ok());
        let token =
            |token: String| Login::token(move || std::future::ready(Ok::<_, Error>(token.clone())));
        let user = |name: String| Login::user(name, self.text("secret"));
        Ok(ConnectOptions {
            timeout: self.time("timeout").unwrap_or(usual.timeout),
            keepalive: self.time("keepalive").unwrap_or(usual.keepalive),
            request_timeout: self.time("request_timeout").unwrap_or(usual.request_timeout),
            tls: ca
                .map(|ca| Tls::from_pem(Some(&ca), cert.as_deref().zip(key.as_deref())))
                .transpose()?,
            login: self.get("token").map(token).or(self.get("user").map(user)),
            ..usual
        })
    }

    pub fn producer(&self) -> ProducerOptions {
        let usual = ProducerOptions::default();
        ProducerOptions {
            linger: self.time("linger").unwrap_or(usual.linger),
            compression: match self.text("compression") {
                "gzip" => Compression::Gzip,
                "snappy" => Compression::Snappy,
                "lz4" => Compression::Lz4,
                "zstd" => Compression::Zstd,
                _ => Compression::None,
            },
            batch_records: self.get("batch_records").unwrap_or(usual.batch_records),
            buffer_bytes: self.get("buffer_bytes").unwrap_or(usual.buffer_bytes),
            delivery_timeout: self.time("delivery_timeout").unwrap_or(usual.delivery_timeout),
            refuse_when_full: self.text("full") == "refuse",
            ..usual
        }
    }

    pub fn consumer(&self) -> ConsumerOptions {
        let usual = ConsumerOptions::default();
        ConsumerOptions {
            start: self.start("start"),
            reset: match self.text("reset") {
                "earliest" => Some(Reset::Earliest),
                "latest" => Some(Reset::Latest),
                _ => None,
            },
            push: self.text("mode") == "push",
            fetch_bytes: self.get("fetch_bytes").unwrap_or(usual.fetch_bytes),
            buffer_bytes: self.get("buffer_bytes").unwrap_or(usual.buffer_bytes),
            ..usual
        }
    }

    fn member(&self) -> MemberOptions {
        let usual = MemberOptions::default();
        let session_timeout = self.time("session_timeout").unwrap_or(usual.session_timeout);
        MemberOptions { instance: self.text("instance").into(), session_timeout, ..usual }
    }

    pub fn group(&self, on_rebalance: OnRebalance) -> GroupOptions {
        let usual = GroupOptions::default();
        GroupOptions {
            consumer: self.consumer(),
            member: self.member(),
            poll_interval: self.time("poll_interval").unwrap_or(usual.poll_interval),
            commit_interval: (self.time("commit_interval").or(usual.commit_interval))
                .filter(|_| self.text("auto_commit") != "false"),
            on_rebalance: Some(on_rebalance),
        }
    }

    pub fn queue(&self) -> QueueOptions {
        QueueOptions {
            member: self.member(),
            start: self.start("start"),
            prefetch: self.get("prefetch"),
            ack_timeout: self.time("ack_timeout"),
            ..Default::default()
        }
    }
}
