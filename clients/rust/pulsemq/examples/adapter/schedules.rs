//! The verbs about what waits for a topic.

use std::time::UNIX_EPOCH;

use pulsemq::*;

use crate::{Fields, UNSUPPORTED, done, list};

const CATCH_UPS: [&str; 3] = ["latest", "all", "none"];

pub async fn call(admin: Admin, verb: &str, f: &Fields) -> Result<String> {
    let (topic, name) = (f.text("topic"), f.text("name"));
    let values: Vec<_> = f.text("values").split(',').collect();
    match verb {
        "cancel_by_key" => admin.cancel_by_key(topic, &values).await.map(done),
        "cancel_by_id" => admin.cancel_by_id(topic, &values).await.map(done),
        "delete_schedule" => Ok(list("existed", [admin.delete_schedule(topic, name).await?])),
        "set_schedule" => {
            let way = CATCH_UPS.iter().position(|way| *way == f.text("catch_up")).unwrap_or(0);
            let message = Message {
                partition: f.get("partition"),
                priority: f.number("priority"),
                ..Message::new(topic, f.text("value")).key(f.text("key"))
            };
            let (cron, time_zone) = (&f.text("cron").replace('_', " "), f.text("time_zone"));
            let schedule =
                Schedule { name, cron, time_zone, catch_up: CatchUp(way as u8), message };
            let due = admin.set_schedule(schedule).await?.duration_since(UNIX_EPOCH).unwrap();
            Ok(list("minute", [due.as_secs() / 60 % 60]))
        }
        "scheduled" => {
            let mut all = admin.describe_scheduled(topic, f.number("limit"), &[]).await?;
            while !all.cursor.is_empty() {
                let page = admin.describe_scheduled(topic, f.number("limit"), &all.cursor).await?;
                all.messages.extend(page.messages);
                all.cursor = page.cursor;
            }
            let values = all.messages.iter().map(|m| String::from_utf8_lossy(&m.value));
            let schedules = all.schedules.iter().map(|s| {
                format!("{}:{}:{}", s.name, s.time_zone, CATCH_UPS[usize::from(s.catch_up.0)])
            });
            let (values, schedules) = (list("values", values), list("schedules", schedules));
            Ok(format!("waiting={} {values} {schedules}", all.waiting))
        }
        _ => Ok(UNSUPPORTED.into()),
    }
}
