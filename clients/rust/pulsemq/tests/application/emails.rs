use std::sync::Arc;

use pulsemq::testing::Broker;
use pulsemq::{Client, JobError, Json, QueueMessage, Sender};

#[derive(serde::Serialize, serde::Deserialize)]
struct Email {
    to: String,
}

async fn send_email(job: Arc<QueueMessage>) -> Result<(), JobError> {
    let email: Email = job.decode(&Json)?;
    if job.attempt() == 1 {
        return Err("the mail server is down".into());
    }
    println!("sent to {}", email.to);
    Ok(())
}

#[tokio::test]
async fn a_failed_email_is_retried() -> Result<(), Box<dyn std::error::Error>> {
    let broker = Broker::start(&[])?;
    let client = Client::connect(broker.address()).await?;
    client.admin().create_queue("emails", "emails", Default::default()).await?;
    client.admin().alter_topic("emails", None, &[("queue.backoff.ms", "1h")], &[]).await?;
    let worker = client.queue_consumer("emails", &["emails"], Default::default())?;
    tokio::spawn(async move { worker.handle_jobs(send_email).await });

    let emails = client.producer(Default::default())?.typed("emails", Json);
    emails.send(&Email { to: "anna".into() }).await?;
    broker.wait_until_idle("emails").await?;
    assert_eq!(broker.retry_now("emails").await?, 1); // skips the backoff
    broker.wait_until_idle("emails").await?;
    assert_eq!(broker.retry_now("emails").await?, 0);
    assert!(broker.messages("emails.dead").await?.is_empty());
    Ok(())
}
