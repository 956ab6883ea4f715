//! Admin operations: delete sessions and retained messages.

use prost::Message as _;
use raftmq_gateway::{AdminTask, Context};
use raftmq_protocol::gateway::operation::Operation;
use rmqtt_codec::v5::DisconnectReasonCode as Reason;

use crate::codec::ConnectionError;
use crate::rows::{self, Message};
use crate::session::STATE_ITEM_BYTES;
use crate::{Mqtt, subscribe};

impl Mqtt {
    /// See [`raftmq_gateway::Protocol::operate`].
    pub(crate) fn run_admin_task(&mut self, context: &mut Context, order: &mut AdminTask) -> bool {
        let AdminTask { operation, done, cursor, .. } = order;
        match operation {
            Operation::DeleteSession(client_id) => match self.by_client_id.get(client_id) {
                Some(&id) => {
                    self.delete_session(context, id);
                    done.count = 1;
                }
                None => done
                    .problems
                    .push(format!("no session {client_id:?}: gatewayStatus lists them")),
            },
            Operation::DeleteRetained(filter)
                if matches!(subscribe::parts(filter), Some((None, _))) =>
            {
                while !context.is_full() {
                    let found = self.retained.find(filter, cursor, u64::MAX);
                    context.charge(found.searched * STATE_ITEM_BYTES);
                    for Message { topic, .. } in found.rows.into_iter().flat_map(Message::decode) {
                        self.retained.remove(&topic);
                        context.remove(format!("{}{topic}", rows::RETAINED));
                        done.count += 1;
                    }
                    let Some(reached) = found.reached else { return true };
                    *cursor = reached;
                }
                return false;
            }
            Operation::DeleteRetained(filter) => {
                done.problems.push(format!("{filter:?} is not a valid MQTT filter"))
            }
            _ => unreachable!("an operation goes to its own gateway"),
        }
        true
    }

    fn delete_session(&mut self, context: &mut Context, id: u64) {
        if let Some(connection) = self.sessions[&id].connection {
            self.fail(
                context,
                connection,
                &ConnectionError::new(
                    Reason::AdministrativeAction,
                    "an operator has deleted the session",
                ),
            );
        }
        if !self.publish_will(context, id) {
            context.warn("dropped an MQTT will: its session was deleted while the broker was rejecting publishes");
        }
        self.end_session(context, id);
    }
}
