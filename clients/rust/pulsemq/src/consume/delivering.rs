//! Records that a broker pushes.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::state::Position;
use crate::Result;
use crate::error::check;
use crate::net::{Connection, Place};
use crate::protocol::{CreditRequest, DeliverPush, SubscribePartition, SubscribeRequest};
use crate::waiting::Watched;

/// Goes back to the broker when it is dropped.
pub struct Credit(Arc<Connection>, CreditRequest);

impl Drop for Credit {
    fn drop(&mut self) {
        if self.1.bytes > 0 {
            self.0.tell(&self.1);
        }
    }
}

/// The credit bounds the channel.
struct Route {
    cookie: u32,
    pushes: mpsc::UnboundedSender<(DeliverPush, Credit)>,
}

#[derive(Default)]
struct Routes {
    last_cookie: u32,
    all: HashMap<([u8; 16], u32), Route>,
}

/// Has the consumer's buffer as its credit. Cookies tell pushes from those before a seek.
pub struct Delivering {
    pub live: Arc<Connection>,
    id: u64,
    routes: Watched<Routes>,
}

/// A partition that is pushed until this is dropped.
pub struct Following {
    subscription: Arc<Delivering>,
    place: Place,
    cookie: u32,
    pushes: mpsc::UnboundedReceiver<(DeliverPush, Credit)>,
}

impl Delivering {
    pub async fn open(live: Arc<Connection>, credit_bytes: u64) -> Result<Arc<Self>> {
        let opened = live.ask(&SubscribeRequest { credit_bytes, ..Default::default() });
        let made = Arc::new(Self { live, id: opened.id, routes: Watched::default() });
        let weak = Arc::downgrade(&made);
        made.live.listen(made.id, move |push| {
            if let Some(subscription) = weak.upgrade() {
                subscription.route(push);
            }
            Ok(())
        });
        opened.await.map(|_| made)
    }

    fn request(&self) -> SubscribeRequest {
        SubscribeRequest { subscription: self.id, ..Default::default() }
    }

    fn route(&self, push: DeliverPush) {
        let request = CreditRequest {
            subscription: self.id,
            bytes: push.batches.len() as u64,
            ..Default::default()
        };
        let credit = Credit(self.live.clone(), request);
        if let Some(route) = self.routes.lock().all.get(&(push.topic_id, push.partition))
            && route.cookie == push.cookie
        {
            _ = route.pushes.send((push, credit));
        }
    }

    /// Adds a partition at once, in the place of whoever followed it before.
    pub fn follow(
        self: Arc<Self>,
        place: Place,
        from: Position,
    ) -> impl Future<Output = Result<Following>> {
        let (mut routes, (sender, pushes)) = (self.routes.lock(), mpsc::unbounded_channel());
        let (cookie, (topic_id, partition)) = (routes.last_cookie.wrapping_add(1), place.key());
        routes.last_cookie = cookie;
        routes.all.insert(place.key(), Route { cookie, pushes: sender });
        let add = vec![SubscribePartition {
            topic_id,
            partition,
            leader_epoch: -1,
            offset: from.offset,
            last_epoch: from.epoch,
            cookie,
            ..Default::default()
        }];
        let added =
            self.live.ask(&SubscribeRequest { add, remove: place.as_list(), ..self.request() });
        drop(routes);
        let following = Following { subscription: self, place, cookie, pushes };
        async move {
            added.await?.errors.iter().try_for_each(|refusal| check(&refusal.error))?;
            Ok(following)
        }
    }
}

impl Drop for Delivering {
    fn drop(&mut self) {
        self.live.stop_listening(self.id);
        self.live.ask(&SubscribeRequest { close: true, ..self.request() });
    }
}

impl Following {
    pub async fn next(&mut self) -> Result<(Bytes, Credit)> {
        tokio::select! {
            Some((push, credit)) = self.pushes.recv() => {
                push.error.map_or(Ok((push.batches, credit)), |refusal| Err(refusal.into()))
            }
            e = self.subscription.live.ended() => Err(e),
        }
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        let (of, key) = (&self.subscription, self.place.key());
        let mut routes = of.routes.lock();
        if routes.all.get(&key).is_some_and(|route| route.cookie == self.cookie) {
            routes.all.remove(&key);
            of.live.ask(&SubscribeRequest { remove: self.place.as_list(), ..of.request() });
        }
    }
}
