//! The verbs for transactions.

use std::sync::atomic::Ordering;

use pulsemq::*;
use tokio::sync::{mpsc, oneshot};

use crate::fields::{Fields, decode};
use crate::{Object, error_name, find};

type Step = (String, Fields, oneshot::Sender<String>);

/// Passes verbs to a transaction's closure.
pub struct Remote(mpsc::Sender<Step>);

impl Remote {
    pub fn start(client: Client, f: &Fields) -> Self {
        let (steps, receiver) = mpsc::channel(1);
        let options = TransactionOptions { timeout: f.time("transaction_timeout") };
        tokio::spawn(run(client, options, receiver));
        Self(steps)
    }

    pub async fn call(&self, verb: &str, f: &Fields) -> String {
        let (reply, answer) = oneshot::channel();
        _ = self.0.send((verb.into(), Fields(f.0.clone()), reply)).await;
        // The borrow checker rules out calls after the closure has returned.
        answer.await.unwrap_or("accepted=false".into())
    }
}

async fn run(client: Client, options: TransactionOptions, mut steps: mpsc::Receiver<Step>) {
    let mut ending = None;
    let result = client
        .transact_with(options, async |tx| {
            while let Some((verb, f, reply)) = steps.recv().await {
                let accepted = match verb.as_str() {
                    "submit" => submit(tx, &f).await,
                    "ack" => ack(tx, &f).await,
                    _ => {
                        ending = Some(reply);
                        if verb == "commit" {
                            return Ok(());
                        }
                        break;
                    }
                };
                _ = reply.send(format!("accepted={}", accepted.is_ok()));
            }
            Err(ErrorKind::Invalid.because("the scenario aborted the transaction"))
        })
        .await;
    let outcome = match result {
        Ok(()) => "outcome=committed".into(),
        Err(e) if e.kind() == ErrorKind::OutcomeUnknown => "outcome=unknown".into(),
        Err(e) => format!("outcome=aborted cause={}", error_name(e.reason().unwrap_or(&e))),
    };
    if let Some(reply) = ending {
        _ = reply.send(outcome);
    }
}

async fn submit(tx: &mut Transaction, f: &Fields) -> Result<()> {
    for value in f.text("values").split(',') {
        let (key, value) = (decode(f.text("key")), decode(value));
        tx.send(f.message(key.as_deref(), value.as_deref())).await?;
    }
    Ok(())
}

async fn ack(tx: &mut Transaction, f: &Fields) -> Result<()> {
    match &*find(f.text("from")) {
        Object::Group(group, _, reads) => tx.ack_record(group, &reads.for_transaction(f)),
        Object::Queue(_, _, last, transacted) => {
            transacted.store(true, Ordering::Relaxed);
            tx.ack(last.lock().await.as_ref().expect("next comes first"))
        }
        _ => panic!("the object is not a group or a queue"),
    }
}
