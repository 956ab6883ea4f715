//! Bridges: a message for a queue or an exchange is stored in the RocketMQ topic of the same name.
//!
//! Invariant: with accounts, a topic becomes a bridge only if a declaring user may publish to it, so that one team's
//! topic cannot capture another team's messages. A bridge then lasts as long as its topic, whatever the rules become.

use raftmq_gateway::{Context, Host, Permission, User};
use raftmq_protocol::gateway::{AmqpResource, Target};

use crate::rights::resource_of;
use crate::rows::{Bridge, Declarer};
use crate::{Amqp, ChannelId};

fn may_publish(host: &dyn Host, user: &User, topic: &str) -> bool {
    let target = Target { topic, name: topic, mqtt_topic: None, amqp: None };
    host.check(user, Permission::Send(&target)).is_ok()
}

impl Bridge {
    /// Returns the topic's incarnation, if it takes the messages.
    fn bridged(&self, host: &dyn Host, topic: &str) -> Option<u64> {
        inject_bug!(BridgesAnyQueue => return host.topic_position(topic));
        host.topic_position(topic).filter(|position| {
            self.topic_position == Some(*position)
                || self.declarer.as_ref().is_some_and(|it| may_publish(host, &it.as_user(), topic))
        })
    }
}

impl Amqp {
    /// Returns the row field of a declared queue or exchange. Built-in and server-named ones have none.
    fn bridge_of(&self, resource: AmqpResource<'_>) -> Option<&Option<Bridge>> {
        match resource {
            AmqpResource::Queue(host, name) => {
                let queue = &self.queues[self.hosts.get(host)?.queues.get(name)?];
                (!queue.is_private()).then_some(&queue.row.bridge)
            }
            AmqpResource::Exchange(host, name) => {
                let exchange = self.hosts.get(host)?.exchanges.get(name)?;
                (exchange.id > 0).then_some(&exchange.row.bridge)
            }
            AmqpResource::Host(_) => None,
        }
    }

    /// Whether `topic` stores the messages that are published to a resource.
    pub(crate) fn is_bridged(
        &self,
        host: &dyn Host,
        resource: AmqpResource<'_>,
        topic: &str,
    ) -> bool {
        match host.has_accounts().then(|| self.bridge_of(resource)).flatten() {
            Some(Some(bridge)) => bridge.bridged(host, topic).is_some(),
            _ => host.topic_position(topic).is_some(),
        }
    }

    /// Records that a channel's user declares an exchange, or a queue as the key of the default exchange.
    pub(crate) fn declare_bridge(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        exchange: &str,
        key: &str,
    ) {
        let connection = &self.connections[&place.connection];
        let (virtual_host, user) = (connection.virtual_host.clone(), connection.user.clone());
        self.update_bridge(context, resource_of((&virtual_host, exchange), key), Some(&user));
    }

    /// Records a resource's present bridge, and the user who declares it, if any. A row without a record keeps the
    /// topic that it has now.
    pub(crate) fn update_bridge(
        &mut self,
        context: &mut Context,
        resource: AmqpResource<'_>,
        user: Option<&User>,
    ) {
        let (AmqpResource::Queue(virtual_host, name) | AmqpResource::Exchange(virtual_host, name)) =
            resource
        else {
            return;
        };
        let host = &*context.host;
        let Some(known) = host.has_accounts().then(|| self.bridge_of(resource)).flatten() else {
            return;
        };
        let topic_position = match known {
            Some(known) if !user.is_some_and(|it| may_publish(host, it, name)) => {
                known.bridged(host, name)
            }
            _ => host.topic_position(name),
        };
        let former = known.as_ref().and_then(|it| it.declarer.as_ref());
        let declarer =
            user.and_then(Declarer::of).filter(|_| former.is_none_or(|it| it.is_gone(host)));
        if declarer.is_none()
            && known.as_ref().is_some_and(|it| it.topic_position == topic_position)
        {
            return;
        }
        let bridge =
            Some(Bridge { declarer: declarer.or_else(|| former.cloned()), topic_position });
        if let AmqpResource::Queue(..) = resource {
            let id = self.hosts[virtual_host].queues[name];
            let queue = self.queues.get_mut(&id).expect("it was found");
            queue.row.bridge = bridge;
            queue.save(context, id);
        } else if let Some(exchange) = self.host_mut(virtual_host).exchanges.get_mut(name) {
            exchange.row.bridge = bridge;
            exchange.save(context);
        }
    }
}
