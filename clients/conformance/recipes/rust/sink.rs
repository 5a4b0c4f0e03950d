//! The programs' settings, and their stand-in for a database. The runner controls both.

use std::fmt::Debug;
use std::io;
use std::time::Duration;

use pulsemq::{Client, ConnectOptions, GroupOptions, Login, MemberOptions, QueueOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub type Failure = Box<dyn std::error::Error + Send + Sync>;

pub fn setting(name: &str) -> String {
    std::env::var(name).expect("the runner sets this variable")
}

fn duration(name: &str) -> Duration {
    Duration::from_millis(setting(name).parse().expect("the runner passes milliseconds"))
}

pub async fn connect() -> pulsemq::Result<Client> {
    let login = Some(Login::user(setting("APP_USER"), setting("APP_PASSWORD")));
    let options = ConnectOptions { login, ..Default::default() };
    Client::connect_with(&setting("APP_BROKERS"), options).await
}

/// Adds the runner's timeouts to a group's options.
pub fn group(options: GroupOptions) -> GroupOptions {
    let member = MemberOptions {
        session_timeout: duration("APP_SESSION_MS"),
        rebalance_timeout: duration("APP_REBALANCE_MS"),
        ..options.member
    };
    GroupOptions { member, poll_interval: duration("APP_HANDLER_MS"), ..options }
}

/// Adds the runner's timeouts to a worker's options.
pub fn queue(options: QueueOptions) -> QueueOptions {
    QueueOptions { handle_timeout: duration("APP_HANDLER_MS"), ..options }
}

/// Does the work on the messages with these values.
pub async fn work(values: impl Debug) -> io::Result<()> {
    call(format!("work {values:?}\n")).await
}

/// Reports that a commit of the messages with these values has succeeded.
pub async fn committed(values: impl Debug) -> io::Result<()> {
    call(format!("committed {values:?}\n")).await
}

async fn call(request: String) -> io::Result<()> {
    let mut stream = TcpStream::connect(format!("127.0.0.1:{}", setting("APP_SINK_PORT"))).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await?;
    if reply == "ok\n" { Ok(()) } else { Err(io::Error::other("the sink failed")) }
}
