//! One connection to one broker: `docs/protocol/framing.md` and `flow-control.md`.

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufWriter};
use tokio::sync::{Notify, oneshot};

use super::keepalive::Keepalive;
use crate::lifetime::{self, OnShutdown};
use crate::protocol::*;
use crate::waiting::Watched;
use crate::{ConnectOptions, Error, ErrorKind, Result};

pub(super) const MAGIC: u32 = 0x504d_5131;
const HEADER_BYTES: usize = 14;
pub(super) const ANSWER: u8 = 0x80;
pub(super) const ERROR: u8 = 0x7f;
const FRAME_BYTES_MAX: usize = 64 << 20; // no broker sends more in one frame
const READ_BYTES: usize = 4096;
const WRITE_BYTES: usize = 64 << 10; // smaller frames share a system call

/// How much traffic a request may wait behind. Without a limit, a request that the broker has lost
/// would never time out on a busy connection.
const AHEAD_BYTES_MAX: u64 = 64 << 20;

/// A broker that is no longer needed has this many steps to show that it is alive.
const PING_STEPS: u32 = 6;
const PING_STEP: Duration = Duration::from_millis(250);

const ENDS_CONNECTION: [Code; 7] = [
    Code::FRAME_TOO_LARGE,
    Code::HANDSHAKE_REQUIRED,
    Code::WINDOW_EXCEEDED,
    Code::TOO_MANY_CONNECTIONS,
    Code::CONNECTION_IDLE,
    Code::SLOW_CONSUMER,
    Code::LOGIN_ENDED,
];

/// Takes the pushes of a subscription. Its error ends the connection.
type Listener = Arc<dyn Fn(Bytes) -> Result<()> + Send + Sync>;

struct Call {
    answer: oneshot::Sender<Result<Vec<Bytes>>>,
    frames: Vec<Bytes>,
    size: u64,
    timeout: Duration,
    waited: Duration,   // since it was sent, or since a transfer last made progress
    traffic_start: u64, // the connection's traffic when it was sent
    /// A watch leaves the window when it is sent, or it would delay a batch that needs all of it.
    is_watch: bool,
}

#[derive(Default)]
struct State {
    last_id: u64,
    calls: HashMap<u64, Call>,
    backlog: VecDeque<(u64, Bytes, Call)>, // waits for the window
    outgoing: Vec<Bytes>,
    listeners: HashMap<u64, Listener>,
    window: CreditPush,
    unanswered_bytes: u64,
    unanswered_requests: u32,
    reads: u64,
    silence: Duration,
    downloading: bool, // bytes of a frame have arrived, and the rest has not
    uploading: bool,   // a CREDIT has arrived: that is how a broker reports a slow upload
    traffic: u64,      // bytes of all received frames and completed requests
    stopping: bool,
    failure: Option<Error>,
}

/// Sends requests in the order of their asking. It ends once, and tells every request why.
#[derive(Default)]
pub struct Connection {
    state: Watched<State>,
    writable: Notify,
    hello: OnceLock<HelloResponse>,
    request_timeout: Duration,
}

/// The answer to come. The request is sent whether this is awaited or not.
pub struct Answer<R> {
    pub id: u64,
    frames: oneshot::Receiver<Result<Vec<Bytes>>>,
    kind: PhantomData<fn() -> R>,
}

/// Fails for a broker before 0.9. One that requires authentication reports its release only then.
pub(super) fn check_release(release: &str) -> Result<()> {
    let numbers = release.trim_start_matches('v').strip_prefix("0.");
    let minor = numbers.and_then(|rest| rest.split('.').next()?.parse::<u32>().ok());
    if minor.is_some_and(|minor| minor < 9) {
        let text = format!("the broker runs release {release}; upgrade it to 0.9 or later");
        return Err(ErrorKind::Invalid.because(text));
    }
    Ok(())
}

impl<R: Structure> Answer<R> {
    /// For FETCH, which may be answered by several.
    pub async fn all_frames(self) -> Result<Vec<R>> {
        self.frames.await.map_err(runtime_gone)??.into_iter().map(decode).collect()
    }
}

impl<R: Structure> Future for Answer<R> {
    type Output = Result<R>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<R>> {
        let frames = Pin::new(&mut self.frames).poll(cx);
        frames.map(|frames| decode(frames.map_err(runtime_gone)??.remove(0)))
    }
}

fn runtime_gone(_: oneshot::error::RecvError) -> Error {
    lifetime::runtime_gone()
}

fn disconnected(why: impl std::fmt::Display) -> Error {
    ErrorKind::Disconnected.because(why)
}

pub(super) fn decode<M: Structure>(payload: Bytes) -> Result<M> {
    Ok(M::read(&mut Reader::new(payload))?)
}

pub(super) fn encode<M: Message>(id: u64, message: &M) -> Bytes {
    frame(M::VERSION, M::COMMAND | if M::ANSWER { ANSWER } else { 0 }, id, message)
}

pub(super) fn frame(version: u8, command: u8, id: u64, message: &impl Structure) -> Bytes {
    let mut frame = BytesMut::with_capacity(128);
    frame.put_slice(&[0, 0, 0, 0, version, command]);
    frame.put_u64(id);
    message.write(&mut frame);
    let length = frame.len() as u32 - 4;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    frame.freeze()
}

impl Connection {
    /// It lives until `end` is called or the stream fails.
    pub fn start(
        stream: impl AsyncRead + AsyncWrite + Send + 'static,
        options: &ConnectOptions,
        keepalive: Keepalive,
    ) -> Arc<Self> {
        let made = Arc::new(Self { request_timeout: options.request_timeout, ..Self::default() });
        let (live, orphan) = (made.clone(), made.clone());
        let shutdown = OnShutdown::new(move |e| orphan.end(e));
        let (reader, writer) = tokio::io::split(stream);
        tokio::spawn(async move {
            let cause = tokio::select! {
                biased; // what has arrived counts before any silence does
                Err(e) = live.read(reader) => e,
                Err(e) = live.write(writer) => disconnected(e),
                why = live.watch(keepalive) => disconnected(why),
                e = live.ended() => e,
            };
            live.end(disconnected(format!("{cause}; the connection was closed")));
            shutdown.disarm();
        });
        made
    }

    pub async fn greet(&self, name: &str) -> Result<()> {
        let range = |c: &Command| CommandRange {
            command: c.number,
            version_min: c.version_min,
            version_max: c.version_max,
            ..Default::default()
        };
        let request = HelloRequest {
            magic: MAGIC,
            client_name: name.into(),
            client_version: env!("CARGO_PKG_VERSION").into(),
            commands: COMMANDS.iter().map(range).collect(),
            ..Default::default()
        };
        let hello = self.ask(&request).await?;
        let HelloResponse { magic, broker_version, .. } = self.hello.get_or_init(|| hello);
        crate::error::require(*magic == MAGIC, "the server is not a PulseMQ broker")?;
        check_release(broker_version)
    }

    pub fn hello(&self) -> &HelloResponse {
        self.hello.get().expect("the dialer hands out greeted connections")
    }

    pub fn ask<R: Request>(&self, request: &R) -> Answer<R::Response> {
        self.long_poll(request, Duration::ZERO)
    }

    /// Asks what the broker may take so long with, on top of the request timeout.
    pub fn long_poll<R: Request>(&self, request: &R, wait: Duration) -> Answer<R::Response> {
        self.call(request, wait, false)
    }

    /// Asks for a response once a leader has changed after a metadata epoch, or immediately for 0.
    pub(super) fn watch_leaders(
        &self,
        watch_epoch: u64,
        wait: Duration,
    ) -> Answer<MetadataResponse> {
        let request =
            MetadataRequest { selection: TopicSelection::IDS, watch_epoch, ..Default::default() };
        self.call(&request, wait, watch_epoch != 0)
    }

    fn call<R: Request>(&self, request: &R, wait: Duration, is_watch: bool) -> Answer<R::Response> {
        let (answer, frames) = oneshot::channel();
        let id = self.next_id();
        let frame = encode(id, request);
        let size = frame.len() as u64;
        let most = self.hello.get().map_or(u64::MAX, |h| h.limits.frame_bytes_max.into());
        let mut state = self.state.lock();
        if let Some(failure) = &state.failure {
            _ = answer.send(Err(failure.clone()));
        } else if size - 4 > most {
            let batch = R::COMMAND == ProduceRequest::COMMAND;
            let code = if batch { Code::BATCH_TOO_LARGE } else { Code::FRAME_TOO_LARGE };
            let text = format!("{size} bytes exceeds the broker's limit of {most}");
            _ = answer.send(Err(ErrorKind::Refused(code).because(text)));
        } else {
            let (timeout, waited) = (self.request_timeout.saturating_add(wait), Duration::ZERO);
            let call =
                Call { answer, frames: vec![], size, timeout, waited, traffic_start: 0, is_watch };
            state.backlog.push_back((id, frame, call));
            self.admit(&mut state);
        }
        Answer { id, frames, kind: PhantomData }
    }

    /// Sends what is outside of the window, and ignores any answer.
    pub fn tell(&self, request: &impl Message) {
        let frame = encode(self.next_id(), request);
        self.state.lock().outgoing.push(frame);
        self.writable.notify_one();
    }

    pub fn listen<P: Structure>(
        &self,
        subscription: u64,
        take: impl Fn(P) -> Result<()> + Send + Sync + 'static,
    ) {
        self.state.lock().listeners.insert(subscription, Arc::new(move |push| take(decode(push)?)));
    }

    pub fn stop_listening(&self, subscription: u64) {
        self.state.lock().listeners.remove(&subscription);
    }

    fn next_id(&self) -> u64 {
        let mut state = self.state.lock();
        state.last_id += 1;
        state.last_id
    }

    fn admit(&self, s: &mut State) {
        while let Some((id, frame, mut call)) = s.backlog.pop_front() {
            let full = s.unanswered_bytes + call.size > s.window.window_bytes
                || s.unanswered_requests >= s.window.window_requests;
            // A request alone may be larger than the window.
            if full && s.unanswered_requests > 0 {
                s.backlog.push_front((id, frame, call));
                break;
            }
            if !call.is_watch {
                s.unanswered_bytes += call.size;
                s.unanswered_requests += 1;
            }
            call.traffic_start = s.traffic;
            s.calls.insert(id, call);
            s.outgoing.push(frame);
        }
        if !s.outgoing.is_empty() {
            self.writable.notify_one();
        }
    }

    async fn write(&self, writer: impl AsyncWrite + Unpin) -> std::io::Result<Infallible> {
        let mut writer = BufWriter::with_capacity(WRITE_BYTES, writer);
        loop {
            self.writable.notified().await;
            let frames = std::mem::take(&mut self.state.lock().outgoing);
            for frame in frames {
                writer.write_all(&frame).await?;
            }
            writer.flush().await?;
        }
    }

    async fn read(&self, mut reader: impl AsyncRead + Unpin) -> Result<Infallible> {
        let mut input = BytesMut::new();
        loop {
            let size = input
                .get(..4)
                .map_or(HEADER_BYTES, |mut l| (l.get_u32() as usize).saturating_add(4));
            if !(HEADER_BYTES..=FRAME_BYTES_MAX + 4).contains(&size) {
                let advice = "check that this is a PulseMQ port, and use mqs:// for TLS";
                return Err(disconnected(format!("invalid frame size {size}: {advice}")));
            }
            if input.len() >= size {
                let mut frame = input.split_to(size).freeze().split_off(5);
                self.receive(frame.get_u8(), frame.get_u64(), frame)?;
                continue;
            }
            if input.capacity() < size {
                input.reserve(size + READ_BYTES - input.len());
            }
            if reader.read_buf(&mut input).await.map_err(disconnected)? == 0 {
                return Err(disconnected("the broker disconnected"));
            }
            let mut state = self.state.lock();
            (state.silence, state.downloading) = (Duration::ZERO, true);
            state.reads += 1;
        }
    }

    fn receive(&self, command: u8, id: u64, payload: Bytes) -> Result<()> {
        let mut state = self.state.lock();
        state.downloading = false;
        state.traffic += payload.len() as u64;
        match (command & !ANSWER, command & ANSWER != 0) {
            (PingRequest::COMMAND, false) => {
                state.outgoing.push(encode(id, &decode::<PingResponse>(payload)?))
            }
            (CreditPush::COMMAND, false) => {
                (state.window, state.uploading) = (decode(payload)?, true)
            }
            (DeliverPush::COMMAND | LeasedPush::COMMAND, true) => {
                let listener = state.listeners.get(&id).cloned();
                drop(state);
                return listener.map_or(Ok(()), |take| take(payload));
            }
            (ERROR, true) => {
                let refusal = Error::from(decode::<Failure>(payload)?);
                // A node also rejects watches while its metadata may be outdated.
                let is_watch = state.calls.get(&id).is_some_and(|call| call.is_watch);
                state.stopping |= refusal.code() == Code::SHUTTING_DOWN && !is_watch;
                if id == 0 || ENDS_CONNECTION.contains(&refusal.code()) {
                    return Err(refusal);
                }
                state.finish(id, Some(refusal));
            }
            (command, _) => state.answered(command, id, payload)?,
        }
        self.admit(&mut state);
        Ok(())
    }

    /// Time is counted in steps: a runtime that was blocked is not the broker's fault.
    async fn watch(&self, keepalive: Keepalive) -> &'static str {
        loop {
            let keepalive = keepalive.interval();
            let step = keepalive.min(self.request_timeout) / 4;
            tokio::time::sleep(step).await;
            let mut state = self.state.lock();
            state.silence += step;
            if state.silence > keepalive * 3 {
                return "the broker did not respond to a ping";
            }
            // A slow transfer restarts the timeouts, because any request may be waiting behind it.
            let (progress, traffic) = (state.downloading || state.uploading, state.traffic);
            (state.downloading, state.uploading) = (false, false);
            for call in state.calls.values_mut() {
                if progress && traffic - call.traffic_start < AHEAD_BYTES_MAX {
                    call.waited = Duration::ZERO;
                }
                if call.waited >= call.timeout {
                    return "a request timed out";
                }
                call.waited = call.waited.saturating_add(step);
            }
            if state.silence > keepalive && self.hello.get().is_some() {
                drop(state);
                self.tell(&PingRequest::default());
            }
        }
    }

    /// Ends the connection to a silent broker.
    pub(super) fn give_up(&self) {
        let node = self.hello().node_id;
        self.end(disconnected(format!("node {node} stopped responding")));
    }

    /// Sends a PING, and gives up if nothing arrives. It counts steps, as the keepalive does.
    pub(super) async fn give_up_unless_heard(self: Arc<Self>) {
        let before = self.state.lock().reads;
        self.tell(&PingRequest::default());
        for _ in 0..PING_STEPS {
            tokio::time::sleep(PING_STEP).await;
            if self.state.lock().reads != before {
                return;
            }
        }
        self.give_up();
    }

    pub fn is_open(&self) -> bool {
        self.state.lock().failure.is_none()
    }

    /// Returns whether the broker has said that it is shutting down.
    pub fn is_stopping(&self) -> bool {
        self.state.lock().stopping
    }

    pub async fn ended(&self) -> Error {
        self.state.wait(|state| state.failure.clone()).await
    }

    /// Ends the connection; the first cause stays.
    pub fn end(&self, failure: Error) {
        self.state.update(|s| {
            let failure = s.failure.get_or_insert(failure);
            for call in s.calls.drain().map(|c| c.1).chain(s.backlog.drain(..).map(|c| c.2)) {
                _ = call.answer.send(Err(failure.clone()));
            }
        });
    }
}

impl State {
    fn answered(&mut self, command: u8, id: u64, payload: Bytes) -> Result<()> {
        let Some(call) = self.calls.get_mut(&id) else { return Ok(()) };
        call.frames.push(payload.clone());
        if command == HelloResponse::COMMAND {
            // Here, since a CREDIT may be the next frame.
            let HelloResponse { window_bytes, window_requests, .. } = decode(payload)?;
            self.window = CreditPush { window_bytes, window_requests, ..Default::default() };
        } else if command == FetchResponse::COMMAND && decode::<FetchResponse>(payload)?.more {
            return Ok(());
        }
        self.finish(id, None);
        Ok(())
    }

    fn finish(&mut self, id: u64, refusal: Option<Error>) {
        if let Some(call) = self.calls.remove(&id) {
            if !call.is_watch {
                self.unanswered_bytes -= call.size;
                self.unanswered_requests -= 1;
            }
            self.traffic += call.size;
            _ = call.answer.send(refusal.map_or(Ok(call.frames), Err));
        }
    }
}
