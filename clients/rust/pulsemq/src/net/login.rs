//! Logging in: `docs/protocol/auth.md`.

use std::fmt::Display;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use ring::{digest, hmac, pbkdf2, rand};
use tokio::task::JoinSet;
use tokio::time::{Instant, Sleep, sleep, sleep_until};

use super::Connection;
use super::connection::check_release;
use crate::protocol::AuthRequest;
use crate::{Code, ConnectOptions, Error, ErrorKind, Result};

/// A provider may return a cached token that is about to expire.
const RENEWAL_DELAY_MIN: Duration = Duration::from_secs(1);

/// An operator has this long to undo a password change before consumers give up.
const WRONG_PASSWORD_GRACE: Duration = Duration::from_secs(30);

/// The least time from a rejected login to a watch's next attempt to connect.
const WATCH_PAUSE: Duration = Duration::from_secs(60);

type Provider = dyn Fn() -> Pin<Box<dyn Future<Output = Result<String>> + Send>> + Send + Sync;

/// The credentials that a client authenticates with.
#[derive(Clone)]
pub struct Login(Kind);

#[derive(Clone)]
enum Kind {
    User { name: String, secret: String },
    Token(Arc<Provider>),
}

impl Login {
    /// Returns credentials for SCRAM-SHA-256 authentication. The password is never sent to the
    /// broker.
    pub fn user(name: impl Into<String>, secret: impl Into<String>) -> Self {
        Self(Kind::User { name: name.into(), secret: secret.into() })
    }

    /// Returns credentials for a JSON Web Token. The client calls `provide` for each new
    /// connection, and again at 80% of the token's lifetime to keep the connection open. It should
    /// therefore cache the token. If a token is rejected, consumers only log that and ask for another.
    ///
    /// A token needs `mqs://`, unless the broker is on loopback or you set `allow_plaintext_token`.
    pub fn token<F, E: Display>(provide: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + Send + 'static,
    {
        Self(Kind::Token(Arc::new(move || {
            let token = provide();
            Box::pin(async {
                token.await.map_err(|e| {
                    ErrorKind::Unreachable.because(format!("the token provider failed: {e}"))
                })
            })
        })))
    }

    pub(crate) fn is_token(&self) -> bool {
        matches!(self.0, Kind::Token(_))
    }

    fn is_wrong_password(&self, e: &Error) -> bool {
        !self.is_token() && e.details().is_some_and(|d| d.credentials_invalid)
    }

    /// Authenticates. A token provider has until `deadline`, and `renewal_timeout` for later calls.
    pub(crate) async fn present(
        &self,
        live: &Arc<Connection>,
        deadline: Instant,
        renewal_timeout: Duration,
    ) -> Result<()> {
        let step = |mechanism: &str, data: String| {
            let answer = live.ask(&AuthRequest { mechanism: mechanism.into(), data: data.into() });
            async { answer.await.and_then(|r| check_release(&r.broker_version).map(|()| r)) }
        };
        let refuse = |why| ErrorKind::Refused(Code::UNAUTHENTICATED).because(why);
        let (name, secret) = match &self.0 {
            Kind::Token(provide) => {
                let lifetime = present_token(live, provide, sleep_until(deadline)).await?;
                let (live, provide) = (live.clone(), provide.clone());
                tokio::spawn(async move {
                    let present = || present_token(&live, &provide, sleep(renewal_timeout));
                    tokio::select! {
                        _ = live.ended() => {}
                        () = renew(lifetime, present) => {}
                    }
                });
                return Ok(());
            }
            Kind::User { name, secret } => (name.replace('=', "=3D").replace(',', "=2C"), secret),
        };
        let random = rand::generate::<[u8; 32]>(&rand::SystemRandom::new());
        let nonce =
            BASE64.encode(random.map_err(|_| refuse("cannot generate a random nonce"))?.expose());
        let explain = |e: Error| match e.code() {
            _ if e.details().is_some_and(|d| d.principal_disabled) => {
                e.reworded("the user is disabled")
            }
            Code::UNAUTHENTICATED => e.reworded("wrong user name or password"),
            _ => e,
        };
        let first = step("SCRAM-SHA-256", format!("n,,n={name},r={nonce}"));
        let challenge = first.await.map_err(explain)?.data;
        let (last, expected) = scram(&name, secret, &nonce, &String::from_utf8_lossy(&challenge))
            .ok_or_else(|| refuse("the broker's SCRAM challenge is invalid"))?;
        // The signature is good for this exchange alone, so timing it gives nothing away.
        if step("", last).await.map_err(explain)?.data != expected {
            return Err(refuse("the broker's SCRAM signature is invalid"));
        }
        Ok(())
    }
}

/// Fails if a connection to a host would send a token over the network unencrypted.
pub fn protect_token(options: &ConnectOptions, host: &str) -> Result<()> {
    if !options.login.as_ref().is_some_and(Login::is_token)
        || options.tls.is_some()
        || options.allow_plaintext_token
        || host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
    {
        return Ok(());
    }
    Err(ErrorKind::Invalid.because(format!(
        "the token would be sent to {host} unencrypted: use mqs://, or set allow_plaintext_token"
    )))
}

/// Since when the broker has rejected a client's password: "Rejected credentials" in
/// `docs/protocol/behaviour.md`.
#[derive(Default)]
pub struct Rejections {
    since: Option<Instant>,
    /// The time of any rejection, unless a login has succeeded since.
    latest: Option<Instant>,
}

impl Rejections {
    /// Returns whether a watch may log in. Brokers audit every rejected login, so only a client that
    /// is still connected elsewhere, and therefore needs its watches, tries again after a pause.
    pub fn allow_watch(&self, is_connected: bool) -> bool {
        self.latest.is_none_or(|at| is_connected && at.elapsed() >= WATCH_PAUSE)
    }

    /// Notes the outcome of a watch's login. It doesn't start the grace period, because the
    /// application doesn't see its error.
    pub fn note_watch(&mut self, outcome: Result<()>) -> Result<()> {
        match &outcome {
            Ok(()) => *self = Self::default(),
            Err(e) if e.code() == Code::UNAUTHENTICATED => self.latest = Some(Instant::now()),
            Err(_) => {}
        }
        outcome
    }

    /// Notes the outcome of a login, and makes a lasting rejection permanent.
    pub fn note(&mut self, login: &Login, outcome: Result<()>) -> Result<()> {
        match self.note_watch(outcome) {
            Err(e) if e.code() != Code::UNAUTHENTICATED => Err(e),
            Err(mut e) if login.is_wrong_password(&e) => {
                if self.since.get_or_insert_with(Instant::now).elapsed() >= WRONG_PASSWORD_GRACE {
                    e.needs_new_credentials = true;
                    e = e.reworded(
                        "wrong user name or password; the broker has rejected it for 30 seconds",
                    );
                }
                Err(e)
            }
            outcome => {
                self.since = None;
                outcome
            }
        }
    }
}

/// Calls the provider on a task of its own, so that a panic fails only this attempt.
async fn get_token(provide: Arc<Provider>, limit: Sleep) -> Result<String> {
    let mut task = JoinSet::new();
    task.spawn(async move { provide().await });
    let failed = |how| Err(ErrorKind::Unreachable.because(format!("the token provider {how}")));
    tokio::select! {
        Some(ended) = task.join_next() => ended.unwrap_or_else(|_| failed("panicked")),
        () = limit => failed("did not return in time"),
    }
}

/// Sends a token and returns its remaining lifetime, which is zero if it has no limit.
async fn present_token(
    live: &Connection,
    provide: &Arc<Provider>,
    limit: Sleep,
) -> Result<Duration> {
    let request = AuthRequest {
        mechanism: "BEARER".into(),
        data: get_token(provide.clone(), limit).await?.into(),
    };
    let response = live.ask(&request).await?;
    check_release(&response.broker_version)?;
    Ok(Duration::from_millis(response.lifetime_ms))
}

/// Presents a new token at 80% of each lifetime, until the broker rejects one.
async fn renew<F: Future<Output = Result<Duration>>>(mut left: Duration, present: impl Fn() -> F) {
    while !left.is_zero() {
        sleep((left / 5 * 4).max(RENEWAL_DELAY_MIN)).await;
        match present().await {
            Ok(lifetime) => left = lifetime,
            Err(e) => {
                log::warn!("{e}; cannot renew the token");
                if e.code() == Code::UNAUTHENTICATED {
                    return;
                }
                left = (left / 5).max(RENEWAL_DELAY_MIN);
            }
        }
    }
}

/// Gives the final message (RFC 5802, RFC 7677), and what a broker that knows the secret answers.
fn scram(name: &str, secret: &str, nonce: &str, challenge: &str) -> Option<(String, String)> {
    let sign = |key: &[u8], text: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
    };
    let mut fields = challenge.split(',');
    let nonces = fields.next()?.strip_prefix("r=").filter(|both| both.starts_with(nonce))?;
    let salt = BASE64.decode(fields.next()?.strip_prefix("s=")?).ok()?;
    let rounds: u32 = fields.next()?.strip_prefix("i=")?.parse().ok()?;
    let rounds = rounds.try_into().ok().filter(|_| (4096..=65536).contains(&rounds))?;
    let mut salted = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salt, secret.as_bytes(), &mut salted);
    let signed = format!("n={name},r={nonce},{challenge},c=biws,r={nonces}");
    let key = sign(&salted, "Client Key");
    let signature = sign(digest::digest(&digest::SHA256, key.as_ref()).as_ref(), &signed);
    let proof: Vec<_> = key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect();
    let expected = BASE64.encode(sign(sign(&salted, "Server Key").as_ref(), &signed));
    Some((format!("c=biws,r={nonces},p={}", BASE64.encode(proof)), format!("v={expected}")))
}

#[test]
fn unsafe_challenges_are_rejected() {
    let answer = |challenge| scram("user", "pencil", "mine", challenge);
    assert!(answer("r=mine1,s=c2FsdA==,i=4096").is_some());
    assert!(answer("r=other,s=c2FsdA==,i=4096").is_none());
    assert!(answer("r=mine1,s=c2FsdA==,i=4095").is_none());
    assert!(answer("r=mine1,s=c2FsdA==,i=65537").is_none());
}

#[tokio::test]
async fn renewal_continues_after_the_provider_fails() {
    let calls = std::cell::Cell::new(0);
    let present = || {
        calls.set(calls.get() + 1);
        std::future::ready(match calls.get() {
            1 => Err(ErrorKind::Unreachable.because("the issuer is down")),
            2 => Ok(Duration::from_millis(1)),
            _ => Err(ErrorKind::Refused(Code::UNAUTHENTICATED).because("rejected")),
        })
    };
    renew(Duration::from_millis(1), present).await;
    assert_eq!(calls.get(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_provider_that_hangs_or_panics_is_named_in_a_retriable_error() {
    let providers: [Arc<Provider>; 2] =
        [Arc::new(|| Box::pin(std::future::pending())), Arc::new(|| panic!("no token file"))];
    for provide in providers {
        let e = get_token(provide, sleep(RENEWAL_DELAY_MIN)).await.unwrap_err();
        assert!(e.retriable() && e.to_string().starts_with("the token provider"), "{e}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_password_that_stays_wrong_is_a_permanent_error() {
    let password = Login::user("anna", "old");
    let token = Login::token(|| async { Ok::<_, Error>(String::new()) });
    let failure = |code, credentials_invalid| {
        Err(crate::protocol::Failure { code, credentials_invalid, ..Default::default() }.into())
    };
    let wrong = || failure(Code::UNAUTHENTICATED, true);
    for (login, in_between, permanent) in [
        (&password, wrong(), true),
        (&password, failure(Code::OVERLOADED, false), true),
        (&password, failure(Code::UNAUTHENTICATED, false), false),
        (&password, Ok(()), false),
        (&token, wrong(), false),
    ] {
        let mut rejections = Rejections::default();
        assert!(rejections.note(login, wrong()).unwrap_err().temporary());
        sleep(WRONG_PASSWORD_GRACE / 2).await;
        assert!(rejections.note(login, in_between).err().is_none_or(|e| e.temporary()));
        sleep(WRONG_PASSWORD_GRACE / 2).await;
        assert_eq!(rejections.note(login, wrong()).unwrap_err().temporary(), !permanent);
    }
}

#[test]
fn a_token_needs_tls_except_on_loopback() {
    let login = Some(Login::token(|| async { Ok::<_, Error>(String::new()) }));
    let token = ConnectOptions { login, ..Default::default() };
    for host in ["localhost", "LocalHost", "127.0.0.1", "127.8.9.1", "::1"] {
        protect_token(&token, host).unwrap();
    }
    for host in ["mq1", "localhost.example", "127.0.0.1.example", "192.0.2.1", "0.0.0.0", "::"] {
        let e = protect_token(&token, host).unwrap_err();
        assert!(!e.temporary() && e.to_string().contains("mqs://, or set allow_plaintext_token"));
    }
    #[allow(deprecated)] // the same provider as in `Tls::from_pem`
    let provider = Arc::new(crate::rustls::crypto::ring::default_provider());
    let tls = crate::rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(crate::rustls::RootCertStore::empty())
        .with_no_client_auth();
    for safe in [
        ConnectOptions { allow_plaintext_token: true, ..token.clone() },
        ConnectOptions { tls: Some(crate::Tls(tls.into())), ..token.clone() },
        ConnectOptions { login: Some(Login::user("anna", "hush")), ..token },
    ] {
        protect_token(&safe, "mq1").unwrap();
    }
}
