//! Making connections, and making them again.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use tokio::net::{TcpStream, lookup_host};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout_at};

use super::address::Address;
use super::keepalive::Keepalive;
use super::{Connection, dial_errors};
use crate::error::require;
use crate::waiting::{Backoff, Watched};
use crate::{Code, ConnectOptions, Error, ErrorKind, Result};

/// A fetched megabyte must not stand in front of acknowledgements, nor a batch before a heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Role {
    Produce,
    Consume,
    Coordinate,
}

/// The reason for a connection attempt.
#[derive(Clone, Copy)]
enum Purpose {
    Request,
    Watch,
}

struct Link {
    outcome: Option<Result<Arc<Connection>>>, // of the last attempt; none while that goes on
    down: bool,                               // the last finished attempt failed
    rejected: bool,                           // the last finished attempt reached the wrong node
    retry_at: Instant,
    backoff: Backoff,
}

#[derive(Default)]
struct State {
    links: HashMap<(Role, Address), Link>,
    answered: HashMap<u32, Address>,
    closed: Option<Error>,
    #[cfg(feature = "security")]
    rejections: super::login::Rejections,
}

pub struct Dialer {
    keepalives: [Keepalive; 3], // by role
    runtime: Handle,
    pub options: ConnectOptions,
    state: Watched<State>,
    #[cfg(test)]
    pub fake: std::sync::OnceLock<super::fake::Fake>,
}

impl Dialer {
    pub fn new(options: ConnectOptions) -> Arc<Self> {
        Arc::new(Self {
            keepalives: std::array::from_fn(|_| Keepalive::new(options.keepalive)),
            runtime: Handle::current(),
            options,
            state: Watched::default(),
            #[cfg(test)]
            fake: Default::default(),
        })
    }

    pub fn keepalive(&self, role: Role) -> &Keepalive {
        &self.keepalives[role as usize]
    }

    pub fn connections(&self, role: Option<Role>) -> Vec<Arc<Connection>> {
        let state = self.state.lock();
        let links = state.links.iter().filter(|(key, _)| role.is_none_or(|role| role == key.0));
        links.filter_map(|(_, link)| link.outcome.clone()?.ok()).filter(|c| c.is_open()).collect()
    }

    /// Where a node was found last.
    pub fn answered(&self, node: u32) -> Option<Address> {
        self.state.lock().answered.get(&node).cloned()
    }

    /// Gives the connection. After a failure, and until its back-off is over, it gives that.
    pub async fn connect(self: Arc<Self>, role: Role, address: Address) -> Result<Arc<Connection>> {
        self.connect_for(Purpose::Request, role, address).await
    }

    /// Connects for a leader watch, unless a rejected login has paused the watches.
    pub async fn connect_for_watch(self: Arc<Self>, address: Address) -> Option<Arc<Connection>> {
        #[cfg(feature = "security")]
        {
            let is_connected = !self.connections(None).is_empty();
            if !self.state.lock().rejections.allow_watch(is_connected) {
                return None;
            }
        }
        self.connect_for(Purpose::Watch, Role::Produce, address).await.ok()
    }

    async fn connect_for(
        self: Arc<Self>,
        purpose: Purpose,
        role: Role,
        address: Address,
    ) -> Result<Arc<Connection>> {
        #[cfg(feature = "security")]
        super::login::protect_token(&self.options, &address.0)?;
        let key = (role, address);
        {
            let (mut state, now) = (self.state.lock(), Instant::now());
            if let Some(e) = &state.closed {
                return Err(e.clone());
            }
            let due = state.links.get(&key).is_none_or(|link| match &link.outcome {
                Some(Ok(live)) => !live.is_open(),
                Some(Err(_)) => now >= link.retry_at,
                None => false,
            });
            if due {
                let new = Link {
                    outcome: None,
                    down: false,
                    rejected: false,
                    retry_at: now,
                    backoff: Backoff::RECONNECT,
                };
                state.links.entry(key.clone()).or_insert(new).outcome = None;
                // The caller's runtime may end before the client's.
                self.runtime.spawn(self.clone().attempt(purpose, key.clone()));
            }
        }
        self.state
            .wait(|s| s.closed.clone().map(Err).or_else(|| s.links[&key].outcome.clone()))
            .await
    }

    /// Ends a connection to the wrong node. The next attempt resolves the host name again.
    pub fn reject(&self, role: Role, address: &Address, live: &Arc<Connection>, why: &Error) {
        self.state.update(|state| {
            state.answered.retain(|node, at| *node != live.hello().node_id || at != address);
            if let Some(link) = state.links.get_mut(&(role, address.clone()))
                && matches!(&link.outcome, Some(Ok(current)) if Arc::ptr_eq(current, live))
            {
                (link.outcome, link.rejected) = (Some(Err(why.clone())), true);
                link.retry_at = Instant::now() + link.backoff.pause();
            }
        });
        live.end(ErrorKind::Disconnected.because(why.to_string()));
    }

    /// Ends the reconnect backoff of a node that is known to be up again.
    pub fn end_backoff(&self, address: &Address) {
        for (_, link) in self.state.lock().links.iter_mut().filter(|(key, _)| key.1 == *address) {
            (link.retry_at, link.down) = (Instant::now(), false);
        }
    }

    /// Returns whether the last attempt to reconnect to a node failed.
    pub fn is_down(&self, role: Role, node: u32) -> bool {
        let Some(address) = self.answered(node) else { return false };
        self.state.lock().links.get(&(role, address)).is_some_and(|link| link.down)
    }

    #[cfg_attr(not(feature = "security"), expect(unused_variables))]
    async fn attempt(self: Arc<Self>, purpose: Purpose, key: (Role, Address)) {
        let ((host, port), mut opened) = (&key.1, None);
        let deadline = sleep(self.options.connect_timeout).deadline();
        let work = async {
            let live = opened.insert(self.open(key.0, &key.1).await?).clone();
            self.shake_hands(&live).await?;
            #[cfg(feature = "security")]
            if let Some(login) = &self.options.login
                && !live.hello().mechanisms.is_empty()
            {
                let outcome = login.present(&live, deadline, self.options.request_timeout).await;
                match purpose {
                    Purpose::Request => self.state.lock().rejections.note(login, outcome)?,
                    Purpose::Watch => self.state.lock().rejections.note_watch(outcome)?,
                }
            }
            Ok::<_, Error>(live)
        };

        let outcome = match timeout_at(deadline, work).await {
            Ok(Err(e)) if e.code() != Code::UNAUTHENTICATED && e.socket.is_none() => {
                Err(ErrorKind::Unreachable.because(format!("{e}; cannot connect to {host}:{port}")))
            }
            Ok(outcome) => outcome,
            Err(_) => Err(dial_errors::at(&key.1, io::ErrorKind::TimedOut.into())),
        };
        self.state.update(|state| {
            let link = state.links.get_mut(&key).expect("links are never removed");
            link.down = outcome.is_err();
            let may_be_wrong_again = std::mem::take(&mut link.rejected);
            match link.outcome.insert(state.closed.clone().map_or(outcome, Err)) {
                Ok(live) => {
                    if !may_be_wrong_again {
                        link.backoff.reset();
                    }
                    state.answered.insert(live.hello().node_id, key.1.clone());
                }
                Err(e) => {
                    link.retry_at = Instant::now() + link.backoff.pause();
                    opened.inspect(|live| live.end(e.clone()));
                }
            }
        });
    }

    async fn open(&self, role: Role, address: &Address) -> Result<Arc<Connection>> {
        let keepalive = self.keepalive(role).clone();
        #[cfg(test)]
        if let Some(fake) = self.fake.get() {
            let stream = fake.dial(address.1.into()).map_err(|e| dial_errors::at(address, e))?;
            return Ok(Connection::start(stream, &self.options, keepalive));
        }
        let unresolved = |_| dial_errors::at(address, io::ErrorKind::NotFound.into());
        let resolved: Vec<_> = lookup_host(address).await.map_err(unresolved)?.collect();
        let socket =
            TcpStream::connect(&resolved[..]).await.and_then(|s| s.set_nodelay(true).map(|()| s));
        let socket = socket.map_err(|e| dial_errors::at(address, e))?;
        #[cfg(feature = "security")]
        if let Some(tls) = &self.options.tls {
            return Ok(Connection::start(
                tls.connect(&address.0, socket).await?,
                &self.options,
                keepalive,
            ));
        }
        Ok(Connection::start(socket, &self.options, keepalive))
    }

    async fn shake_hands(&self, live: &Arc<Connection>) -> Result<()> {
        live.greet(&self.options.name).await?;
        let same = |other: &Arc<Connection>| other.hello().cluster_id == live.hello().cluster_id;
        require(
            self.connections(None).iter().all(same),
            "the broker belongs to a different cluster",
        )
    }

    pub fn closed(&self) -> Option<Error> {
        self.state.lock().closed.clone()
    }

    pub async fn until_closed(&self) {
        self.state.until(|state| state.closed.is_some()).await;
    }

    pub fn close(&self, why: Error) {
        self.state.update(|state| _ = state.closed.get_or_insert(why.clone()));
        self.connections(None).iter().for_each(|live| live.end(why.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_node_is_down_after_a_failed_reconnect() {
        let bound = tokio::net::TcpSocket::new_v4().unwrap();
        bound.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address: Address = ("127.0.0.1".into(), bound.local_addr().unwrap().port());
        let dialer = Dialer::new(ConnectOptions::default());
        dialer.state.lock().answered.insert(1, address.clone());
        assert!(!dialer.is_down(Role::Consume, 1));
        assert!(dialer.clone().connect(Role::Consume, address).await.is_err());
        assert!(dialer.is_down(Role::Consume, 1));
    }
}
