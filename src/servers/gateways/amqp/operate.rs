//! Admin operations: purge queues, delete queues, and import definitions.
//!
//! An imported definition is validated like a client's declaration, except that permissions are not checked.

use std::collections::BTreeMap;

use amq_protocol::protocol::{exchange, queue};
use amq_protocol::types::{AMQPValue, FieldTable, ShortString};
use raftmq_gateway::{AdminTask, ConnectionId, Context};
use raftmq_protocol::gateway::operation::{Argument, Arguments, Definition, Operation, QueueName};

use crate::channel::Channel;
use crate::connection::Connection;
use crate::deletion::DELETED_PREFIX;
use crate::error::{Error, PRECONDITION_FAILED};
use crate::{Amqp, ChannelId};

fn short(text: &str) -> Result<ShortString, Error> {
    ShortString::try_new(text)
        .map_err(|_| PRECONDITION_FAILED.because("a name or key has at most 255 bytes"))
}

fn table(arguments: &Arguments) -> Result<FieldTable, Error> {
    let field = |(name, value): (&String, &Argument)| {
        let value = match value {
            Argument::Flag(flag) => AMQPValue::Boolean(*flag),
            Argument::Integer(number) => AMQPValue::LongLongInt(*number),
            Argument::Text(text) => AMQPValue::LongString(text.as_str().into()),
        };
        Ok((short(name)?, value))
    };
    arguments.iter().map(field).collect::<Result<BTreeMap<_, _>, _>>().map(FieldTable::from)
}

impl Amqp {
    /// See [`raftmq_gateway::Protocol::operate`].
    pub(crate) fn run_admin_task(&mut self, context: &mut Context, order: &mut AdminTask) -> bool {
        let done = &mut order.done;
        let removed = match &order.operation {
            Operation::PurgeQueue(name) => {
                self.find_queue(name).map(|id| self.purge_all(context, id))
            }
            Operation::DeleteQueue(name) => self.find_queue(name).map(|id| {
                // A tombstoned queue remains only for its pending dead letters, so deleting it again drops them.
                if self.queues[&id].row.tombstone.is_some() {
                    return self.purge_all(context, id);
                }
                let count = self.queues[&id].waiting(&*context.host);
                self.remove_queue(context, id);
                count
            }),
            Operation::Declare(definitions) => {
                for definition in &definitions[done.count as usize + done.problems.len()..] {
                    if context.is_full() {
                        return false;
                    }
                    match self.declare_as_operator(context, order.id, definition) {
                        Ok(()) => done.count += 1,
                        Err(error) => done.problems.push(format!("{definition}: {}", error.text)),
                    }
                }
                return true;
            }
            _ => unreachable!("an operation goes to its own gateway"),
        };
        removed.map_or_else(|problem| done.problems.push(problem), |count| done.count = count);
        true
    }

    fn find_queue(&self, QueueName { vhost, name }: &QueueName) -> Result<u64, String> {
        let id = match name.strip_prefix(DELETED_PREFIX) {
            Some(digits) => digits.parse().ok(),
            None => self.hosts.get(vhost).and_then(|host| host.queues.get(name).copied()),
        };
        let is_meant = |id: &u64| {
            self.queues
                .get(id)
                .is_some_and(|it| (&it.row.virtual_host, &it.row.name) == (vhost, name))
        };
        id.filter(is_meant)
            .ok_or_else(|| format!("no queue {name:?} in {vhost:?}: gatewayStatus lists them"))
    }

    fn purge_all(&mut self, context: &mut Context, id: u64) -> u64 {
        let queue = self.dirty_queue(context, id).expect("it was found");
        let owed = Vec::from_iter(std::mem::take(&mut queue.owed).into_values().flatten());
        owed.iter().for_each(|(message, _)| queue.dirty_lane(message.lane).settle(message.offset));
        owed.len() as u64 + queue.purge(&*context.host)
    }

    /// Declares one definition through a temporary connection that has no socket.
    fn declare_as_operator(
        &mut self,
        context: &mut Context,
        id: ConnectionId,
        definition: &Definition,
    ) -> Result<(), Error> {
        let (mut connection, place) =
            (Connection::new(context, id), ChannelId { connection: id, channel: 1 });
        connection.user.is_operator = true;
        connection.channels.insert(place.channel, Channel::default());
        self.connections.insert(id, connection);
        let declared = self.declare(context, place, definition);
        self.connections.remove(&id);
        declared
    }

    fn declare(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        definition: &Definition,
    ) -> Result<(), Error> {
        let (Definition::Exchange { vhost, arguments, .. }
        | Definition::Queue { vhost, arguments, .. }
        | Definition::Binding { vhost, arguments, .. }) = definition;
        self.open_host(context, place.connection, vhost)?;
        let (arguments, passive, nowait) = (table(arguments)?, false, true);
        match *definition {
            Definition::Exchange { ref name, ref kind, durable, auto_delete, internal, .. } => {
                let (exchange, kind) = (short(name)?, short(kind)?);
                self.declare_exchange(
                    context,
                    place,
                    &exchange::Declare {
                        exchange,
                        kind,
                        passive,
                        durable,
                        auto_delete,
                        internal,
                        nowait,
                        arguments,
                    },
                )
            }
            Definition::Queue { ref name, .. } if name.is_empty() => {
                Err(PRECONDITION_FAILED.because("it needs a name"))
            }
            Definition::Queue { ref name, durable, auto_delete, .. } => {
                let (queue, exclusive) = (short(name)?, false);
                self.declare_queue(
                    context,
                    place,
                    &queue::Declare {
                        queue,
                        passive,
                        durable,
                        exclusive,
                        auto_delete,
                        nowait,
                        arguments,
                    },
                )
                .map(drop)
            }
            Definition::Binding {
                ref source,
                ref destination,
                ref destination_type,
                ref routing_key,
                ..
            } => {
                let (ends, key) = ((&short(source)?, &short(destination)?), &short(routing_key)?);
                let row = match destination_type.as_str() {
                    "queue" => self.binding_to_queue(context, place, ends, key)?,
                    "exchange" => self.binding_to_exchange(context, place, ends, key)?,
                    _ => {
                        return Err(PRECONDITION_FAILED
                            .because("destination_type must be queue or exchange"));
                    }
                };
                self.bind(context, place, row, &arguments)
            }
        }
    }
}
