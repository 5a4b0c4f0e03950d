//! The test broker's controls that use a node's HTTP API. All of these calls block.

use std::collections::HashSet;
use std::io::{Error, ErrorKind, Result};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::node::{POLL_INTERVAL, START_TIMEOUT};

const REQUEST_SECONDS: u64 = 60;

/// The address of a node's admin port.
pub struct Api(pub String);

impl Api {
    /// Waits until a new cluster has more voters than its first node.
    pub fn wait_for_voters(&self) -> Result<()> {
        let began = Instant::now();
        loop {
            match self.call("/can-stop", None) {
                Err(e) if may_pass(&e) && began.elapsed() < START_TIMEOUT => sleep(POLL_INTERVAL),
                outcome => return outcome.map(drop),
            }
        }
    }

    pub fn create_topic(&self, name: &str) -> Result<()> {
        self.call("/api/v1/topics", Some(json!({ "name": name }))).map(drop)
    }

    pub fn retry_now(&self, group: &str) -> Result<usize> {
        let all = json!({ "all": true, "execute": true });
        Ok(count(&self.call(&(path("groups", group) + "/retry"), Some(all))?["jobs"]))
    }

    /// Waits for two equal idle readings. Partitions are read one at a time, so one reading can
    /// miss a job that another job has just sent.
    pub fn wait_until_idle(&self, group: &str, timeout: Duration) -> Result<()> {
        let (began, mut previous) = (Instant::now(), None);
        loop {
            let reading = match self.idle_partitions(group) {
                Ok(partitions) if previous.as_ref() == Some(&partitions) => return Ok(()),
                Err(e) if !may_pass(&e) => return Err(e),
                reading => reading,
            };
            if began.elapsed() > timeout && (reading.is_err() || previous.is_some()) {
                let reason = reading.err().map_or("jobs keep arriving".into(), |e| e.to_string());
                let text = format!("group {group:?} is not idle after {timeout:?}: {reason}");
                return Err(Error::new(ErrorKind::TimedOut, text));
            }
            previous = reading.ok();
            sleep(POLL_INTERVAL);
        }
    }

    /// Returns the state of a group's partitions, or the reason why the group is not idle.
    fn idle_partitions(&self, group: &str) -> Result<Value> {
        let busy = |reason: &str| Err(Error::new(ErrorKind::ResourceBusy, reason));
        let group = self.call(&path("groups", group), None)?;
        let (queue, members) = (&group["queue"], items(&group["members"]).count());
        if group.get("missing").is_some() || (queue.is_object() && queue["unfinished"].is_null()) {
            return busy("some partitions are unavailable");
        } else if count(&queue["unfinished"]) > count(&queue["delayed"]) {
            let [ready, running, dying] = ["ready", "leased", "dying"].map(|name| &queue[name]);
            return busy(&format!(
                "{ready} ready, {running} running, {dying} being dead-lettered, {members} workers"
            ));
        } else if queue.is_null() && lag(&group) != Some(0) {
            let lag = lag(&group).map_or("unknown".into(), |lag| lag.to_string());
            return busy(&format!("lag {lag}, {members} consumers"));
        }
        // The counts omit the partitions that a new group has not reached yet.
        let started: HashSet<_> = items(&group["partitions"])
            .filter_map(|p| Some((p["topic"].as_str()?, count(&p["partition"]))))
            .collect();
        if started.is_empty() {
            return busy("it has not started on any topic");
        }
        for topic in started.iter().map(|(topic, _)| *topic).collect::<HashSet<_>>() {
            for p in items(&self.call(&path("topics", topic), None)?["partitions"]) {
                let may_have_jobs = count(&p["end"]) > 0 || p.get("error").is_some();
                if may_have_jobs && !started.contains(&(topic, count(&p["partition"]))) {
                    return busy(&format!("it has not started on every partition of {topic:?}"));
                }
            }
        }
        Ok(group["partitions"].clone())
    }

    fn call(&self, path: &str, body: Option<Value>) -> Result<Value> {
        let url = format!("http://{}{path}", self.0);
        let request = match body {
            Some(body) => minreq::post(url)
                .with_header("Content-Type", "application/json")
                .with_body(body.to_string()),
            None => minreq::get(url),
        };
        let response = request.with_timeout(REQUEST_SECONDS).send().map_err(Error::other)?;
        let text = String::from_utf8_lossy(response.as_bytes());
        let decoded: Value = serde_json::from_str(&text).unwrap_or_default();
        let kind = match response.status_code {
            ..400 => return Ok(decoded),
            404 => ErrorKind::NotFound,
            503 => ErrorKind::ResourceBusy,
            _ => ErrorKind::Other,
        };
        Err(Error::new(kind, decoded["detail"].as_str().unwrap_or(&text)))
    }
}

fn may_pass(e: &Error) -> bool {
    matches!(e.kind(), ErrorKind::NotFound | ErrorKind::ResourceBusy)
}

fn path(collection: &str, name: &str) -> String {
    name.bytes().fold(format!("/api/v1/{collection}/"), |path, byte| format!("{path}%{byte:02X}"))
}

/// Returns a consumer group's lag, or `None` if the lag of any partition is unknown.
fn lag(group: &Value) -> Option<u64> {
    group["lag"].as_u64().filter(|_| items(&group["partitions"]).all(|p| p.get("error").is_none()))
}

fn count(number: &Value) -> usize {
    number.as_u64().unwrap_or(0) as usize
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[test]
fn an_unknown_lag_is_not_zero() {
    assert_eq!(lag(&json!({ "lag": 0, "partitions": [{ "lag": 0 }] })), Some(0));
    assert_eq!(lag(&json!({ "lag": 0, "partitions": [{ "error": "no leader" }] })), None);
    assert_eq!(lag(&json!({ "lag": null })), None);
}
