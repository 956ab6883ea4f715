//! Maps exchanges and routing keys to the resources used for authorization, and authorizes messages that the broker
//! forwards.
//!
//! Invariant: a dead-letter exchange, alternate exchange or binding forwards a message only to targets that the
//! declaring user may publish to. If that depends on the routing key, each message is authorized individually.

use raftmq_gateway::{Context, Host, Permission, User};
use raftmq_protocol::gateway::{
    self, AMQP_TOPIC, AmqpResource, MQTT_TOPIC, SHARED_EXCHANGE, Target,
};

use crate::connection::Connection;
use crate::error::{Error, require};
use crate::rows::Declarer;
use crate::topology::SHARED_HOST;

/// Resolves a virtual host, exchange and routing key to the publish target.
pub fn target_of<'a>(
    host: &dyn Host,
    (virtual_host, exchange): (&'a str, &'a str),
    key: &'a str,
) -> Target<'a> {
    let name = gateway::amqp_name(exchange, key);
    let default = if exchange == SHARED_EXCHANGE { MQTT_TOPIC } else { AMQP_TOPIC };
    let is_shared = (virtual_host, exchange) == (SHARED_HOST, SHARED_EXCHANGE);
    Target {
        topic: if host.topic_position(name).is_some() { name } else { default },
        name,
        mqtt_topic: is_shared.then(|| gateway::translated(key).into()),
        amqp: Some(match exchange {
            "" => AmqpResource::Queue(virtual_host, key),
            _ => AmqpResource::Exchange(virtual_host, exchange),
        }),
    }
}

/// Whether permission to publish to an exchange depends on the routing key.
fn depends_on_key(exchange: &str) -> bool {
    exchange.is_empty() || exchange == SHARED_EXCHANGE
}

impl Connection {
    pub fn target<'a>(&'a self, context: &Context, exchange: &'a str, key: &'a str) -> Target<'a> {
        target_of(&*context.host, (&self.virtual_host, exchange), key)
    }

    pub fn require_send(&self, context: &Context, exchange: &str, key: &str) -> Result<(), Error> {
        require(context, &self.user, Permission::Send(&self.target(context, exchange, key)))
    }

    /// Checks that the user may set up forwarding to an exchange, with `key` or else with each message's own keys.
    /// Returns the user to authorize each message against later, if that is needed.
    pub fn require_forward(
        &self,
        context: &Context,
        exchange: &str,
        key: Option<&str>,
    ) -> Result<Option<Declarer>, Error> {
        let is_open = key.is_none() && depends_on_key(exchange);
        // Without extensions, always check now: a leader running build 0b3e144 would not check each message.
        if !is_open || !context.host.has_extensions() {
            self.require_send(context, exchange, key.unwrap_or_default())?;
        }
        Ok(self.declarer_for(exchange).filter(|_| is_open))
    }

    /// Returns this connection's user, if messages forwarded to `exchange` must be authorized individually.
    pub fn declarer_for(&self, exchange: &str) -> Option<Declarer> {
        let User { name, address, .. } = &self.user;
        (depends_on_key(exchange) && !name.is_empty())
            .then(|| Declarer { user: name.clone(), address: address.to_string() })
    }
}

impl Declarer {
    /// Whether a redeclaration replaces the recorded declaring user, because there is none or the account was deleted.
    pub fn is_replaced(known: Option<&Declarer>, host: &dyn Host) -> bool {
        host.has_accounts() && known.is_none_or(|it| !host.has_account(&it.user))
    }

    /// Whether a message with these keys may be forwarded to an exchange. If the declaring user was deleted, forwarding
    /// to the default topics is still allowed, so that rotating credentials does not break retry queues.
    pub fn may_forward(&self, host: &dyn Host, exchange: (&str, &str), keys: &[&str]) -> bool {
        let (user, is_deleted) =
            (User::trusted(&self.user, &self.address), Declarer::is_replaced(Some(self), host));
        keys.iter().map(|key| target_of(host, exchange, key)).all(|target| match is_deleted {
            true => gateway::is_default_topic(target.topic),
            false => host.check(&user, Permission::Send(&target)).is_ok(),
        })
    }
}
