//! Dispatches requests to their handlers by request code.
//!
//! Sends, pulls, commits and heartbeats run on the task that reads the connection, because they only look something
//! up and submit something. All other requests, and everything that has to wait, run on tasks of their own.
//!
//! Invariant: every request is answered exactly once, and one-way requests never. A request with an unknown code is
//! refused with a response.

use std::sync::Arc;

use futures_util::FutureExt as _;
use raftmq_access::Principal;
use raftmq_net::remoting::header::{
    AllConsumeStatsHeader, ConsumerGroupHeader, GroupHeader, ProducerGroupHeader, TopicHeader,
};
use raftmq_net::remoting::{Connection, RemotingCommand, Request, RequestHandler};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::front_end::{MAY_BE_RENEWED, MAY_BE_REPEATED};
use raftmq_protocol::requests::{self, HandledBy, Handler, Inline, Task};
use tokio::time::Instant;

use crate::access::auth::{self, Admitted};
use crate::access::{audit, current_accounts};
use crate::core::Core;
use crate::duties::{consistency, delivery, role};
use crate::member::audit_record::{self, Operator};
use crate::member::forward::{is_long_polling_pop, lead_or_forward};
use crate::member::{follower_read, repair_wait};
use crate::operate::{self, aliases};
use crate::policy::permissions;
use crate::request::answer::{Failure, Outcome, refuse, respond, success, success_with};
use crate::request::fields::{body, header};
use crate::request::long_names;
use crate::{clients, consume, gateways, produce, static_topics, stats};

/// Handles the requests of clients, tools and other members to one broker.
pub struct Dispatcher {
    core: Arc<Core>,
}

impl Dispatcher {
    /// A dispatcher for one broker.
    pub fn new(core: Arc<Core>) -> Self {
        Dispatcher { core }
    }
}

impl RequestHandler for Dispatcher {
    fn handle(&self, request: Request) {
        let (core, peer) = (&self.core, request.connection.peer_addr().ip());
        if current_accounts::can_authorize_locally(core, &request.command, peer) {
            let judged = auth::authorize(core, &request.command, peer);
            return dispatch(core, request, judged.map_err(Failure::from));
        }
        let core = core.clone();
        tokio::spawn(async move {
            let judged = current_accounts::authorize_at_leader(&core, &request.command, peer).await;
            let connection = Arc::clone(&request.connection);
            dispatch(&core, request, judged);
            // A delayed heartbeat must not re-register a client that has disconnected meanwhile.
            if connection.closing().now_or_never().is_some() {
                forget(&core, &connection);
            }
        });
    }

    fn connection_closed(&self, connection: &Arc<Connection>) {
        forget(&self.core, connection);
    }
}

fn dispatch(core: &Arc<Core>, mut request: Request, judged: Result<Admitted, Failure>) {
    let command = &mut request.command;
    let admitted = match judged.and_then(|it| auth::admit(core, command, &it).map(|()| it)) {
        Ok(admitted) => admitted,
        Err(failure) => return refuse(request.responder, &failure),
    };
    core.drain.note(command, &request.connection, core.config.route_alias_enable);
    if matches!(
        command.code,
        request::PULL_MESSAGE | request::LITE_PULL_MESSAGE | request::UPDATE_CONSUMER_OFFSET
    ) {
        clients::lost_pulls::note(core, command, &request.connection);
    }
    long_names::shorten(command);
    if let Some(logical) = static_topics::translate(core, command) {
        auth::sent_by(command, &admitted);
        return static_topics::serve(core, request, logical);
    }
    let code = command.code;
    let inline = match requests::row(code).map(|row| row.handler) {
        Some(Handler::Inline(inline)) => inline,
        Some(Handler::Task(duty, task)) => {
            auth::sent_by(command, &admitted);
            return spawn(core, request, duty, task, admitted.principal(core, code));
        }
        Some(Handler::NameServer(_)) | None => {
            let remark = format!(" request type {code} not supported");
            return refuse(
                request.responder,
                &Failure::new(response::REQUEST_CODE_NOT_SUPPORTED, remark),
            );
        }
    };
    // A send on the leader never reads the sender fields, so skip the cost of adding them.
    if !core.serving() {
        auth::sent_by(command, &admitted);
    }
    match inline {
        Inline::SEND_MESSAGE | Inline::SEND_MESSAGE_V2 | Inline::SEND_BATCH_MESSAGE => {
            produce::send::handle(core, request, &admitted);
        }
        Inline::PULL_MESSAGE | Inline::LITE_PULL_MESSAGE => {
            consume::pull::handle(core, request, admitted.principal(core, code));
        }
        Inline::UPDATE_CONSUMER_OFFSET => consume::offsets::commit(core, request),
        Inline::HEART_BEAT => clients::heartbeat::heartbeat(core, request, &admitted.caller),
        Inline::TELL_FRONT_END_CLIENTS => clients::heartbeat::front_end(core, request),
        Inline::STORE_SUBSCRIPTIONS => clients::heartbeat::of_follower(core, request),
        Inline::RELAY_CONNECTION => {
            gateways::relay::handle(core, request, admitted.caller.is_super)
        }
    }
}

/// Forgets the clients of a connection that has ended.
fn forget(core: &Arc<Core>, connection: &Connection) {
    let departures = core.clients.manager.connection_closed(connection.id());
    core.clients.front_ends.connection_closed(connection.id());
    core.gateways.connection_closed(connection.id());
    core.clients.lost_pulls.connection_closed(connection.id());
    core.drain.connection_closed(connection.id());
    consume::queue_locks::left(core, departures, true);
    core.consuming.long_polling.connection_closed(connection.id());
}

fn spawn(core: &Arc<Core>, request: Request, duty: HandledBy, task: Task, principal: Principal) {
    let (core, began) = (core.clone(), Instant::now());
    let Request { mut command, connection, responder } = request;
    if command.code == request::END_TRANSACTION {
        // Clients do not wait for a response to this request. The broker needs one nevertheless, to repeat the request
        // if the leader changes.
        command = command.with_answer();
    }
    if is_long_polling_pop(command.code) {
        // The request may be held for long, so it must not keep the connection's read buffer.
        command = command.detached();
    }
    tokio::spawn(async move {
        if let Some(nothing) = aliases::empty_alias_response(&core, &command).await {
            return respond(responder, nothing);
        }
        let outcome = match duty {
            HandledBy::Anyone => process(&core, task, &command, &connection, &principal).await,
            HandledBy::AnyoneCurrent => {
                follower_read::serve(&core, || {
                    process(&core, task, &command, &connection, &principal)
                })
                .await
            }
            HandledBy::Leader => {
                let peer = connection.peer_addr();
                let run = || process(&core, task, &command, &connection, &principal);
                lead_or_forward(&core, &command, peer, began, run).await
            }
        };
        respond(responder, outcome);
    });
}

async fn process(
    core: &Arc<Core>,
    task: Task,
    command: &RemotingCommand,
    connection: &Arc<Connection>,
    principal: &Principal,
) -> Outcome {
    let operator = Operator::of(command, connection.peer_addr());
    let handled = repair_wait::retry(|| call_handler(core, task, command, connection, principal));
    audit_record::on_behalf(operator, handled).await
}

async fn call_handler(
    core: &Arc<Core>,
    task: Task,
    command: &RemotingCommand,
    connection: &Arc<Connection>,
    principal: &Principal,
) -> Outcome {
    use consume::{assignment, offsets, pop, queue_locks};
    use operate::{access, broker, group, message, offset, replication, settings, topic, upkeep};
    let may_be_renewed = || command.ext_fields.get(MAY_BE_RENEWED).is_some();
    match task {
        Task::CONSUMER_SEND_MSG_BACK => {
            produce::send_back::take(core, &header(command)?, command.version, principal).await?;
            Ok(success())
        }
        Task::SEND_REPLY_MESSAGE | Task::SEND_REPLY_MESSAGE_V2 => {
            produce::reply::take(core, command, connection.peer_addr()).await
        }
        Task::END_TRANSACTION => {
            let decision = header(command)?;
            let may_be_repeated = command.ext_fields.get(MAY_BE_REPEATED).is_some();
            match produce::transactions::end(core, &decision, principal).await {
                Err(ended) if may_be_repeated && ended.code == response::ILLEGAL_OPERATION => {
                    produce::ended_transaction::confirm(&core.view, &decision, command)?;
                }
                outcome => outcome?,
            }
            Ok(success())
        }
        Task::RESUME_CHECK_HALF_MESSAGE => {
            produce::transactions::resume(core, &header(command)?, principal).await?;
            Ok(success())
        }
        Task::RECALL_MESSAGE => {
            let id = produce::recall::recall(core, &header(command)?).await?;
            Ok(success().with_ext("msgId", id))
        }
        Task::CHECK_TRANSACTION_STATE => delivery::transactions::pass_on(core, command),
        Task::STORE_COPIES => produce::mirrored::store(core, command).await,
        Task::GET_MIRROR_PROGRESS => produce::mirrored::progress(core, command).await,
        Task::GET_ALL_CONSUMER_OFFSET => Ok(success_with(offsets::all(core).await?.encode())),
        Task::QUERY_CONSUMER_OFFSET => {
            at_offset(offsets::query(core, header(command)?, connection.id()).await)
        }
        Task::SEARCH_OFFSET_BY_TIMESTAMP => {
            at_offset(offsets::search_by_time(core, &header(command)?).await)
        }
        Task::GET_MAX_OFFSET => at_offset(offsets::max(core, &header(command)?).await),
        Task::GET_MIN_OFFSET => at_offset(offsets::min(core, &header(command)?).await),
        Task::GET_EARLIEST_MSG_STORETIME => {
            let timestamp_ms = offsets::earliest_time_ms(core, &header(command)?).await?;
            Ok(success().with_ext("timestamp", timestamp_ms))
        }
        Task::QUERY_ASSIGNMENT => {
            Ok(success_with(assignment::query(core, &body(command)?).await.encode()))
        }
        Task::SET_MESSAGE_REQUEST_MODE => assignment::set_mode(core, &body(command)?).await,
        Task::LOCK_BATCH_MQ => {
            Ok(success_with(queue_locks::lock(core, body(command)?).await?.encode()))
        }
        Task::UNLOCK_BATCH_MQ => {
            queue_locks::unlock(core, body(command)?).await?;
            Ok(success())
        }
        Task::POP_MESSAGE => {
            let gone = connection.closing();
            Ok(pop::remoting::popped(
                &pop::receive::pop(core, &header(command)?, principal, gone).await?,
            ))
        }
        Task::POP_LITE_MESSAGE => {
            let gone = connection.closing();
            let popped = pop::lite::receive::pop(core, &header(command)?, gone).await?;
            Ok(pop::remoting::popped_lite(&popped))
        }
        Task::LITE_SUBSCRIPTION_CTL => {
            let channel = Arc::clone(connection) as _;
            pop::lite::subscribe::change(core, &body(command)?, channel).await?;
            Ok(success())
        }
        Task::NOTIFICATION => {
            let gone = connection.closing();
            Ok(pop::remoting::notice(
                &pop::notification::wait(core, &header(command)?, gone).await?,
            ))
        }
        Task::PEEK_MESSAGE => Ok(pop::remoting::peeked(
            &pop::notification::peek(core, &header(command)?, principal).await?,
        )),
        Task::POLLING_INFO => {
            let count = pop::notification::polling(core, &header(command)?).await?;
            Ok(success().with_ext("pollingNum", count as u64))
        }
        Task::ACK_MESSAGE => pop::ack::one(core, &header(command)?, may_be_renewed()).await,
        Task::BATCH_ACK_MESSAGE => {
            pop::ack::many(core, &body(command)?).await?;
            Ok(success())
        }
        Task::CHANGE_MESSAGE_INVISIBLETIME => {
            let changed =
                pop::invisible_time::change(core, &header(command)?, may_be_renewed()).await?;
            Ok(pop::remoting::changed(&changed))
        }
        Task::UPDATE_AND_CREATE_TOPIC => topic::update(core, header(command)?, principal).await,
        Task::UPDATE_AND_CREATE_TOPIC_LIST => {
            topic::update_all(core, body(command)?, principal).await
        }
        Task::UPDATE_AND_CREATE_STATIC_TOPIC => {
            operate::static_topic::update(core, header(command)?, body(command)?, principal).await
        }
        Task::DELETE_TOPIC_IN_BROKER => topic::delete(core, &named_topic(command)?).await,
        Task::GET_TOPIC_STATS_INFO => topic::stats(core, &named_topic(command)?).await,
        Task::GET_ALL_TOPIC_CONFIG => topic::all(&core.view),
        Task::GET_TOPIC_CONFIG => topic::one(&core.view, &named_topic(command)?),
        Task::GET_SYSTEM_TOPIC_LIST_FROM_BROKER => topic::system_topics(core),
        Task::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => group::update(core, body(command)?).await,
        Task::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => {
            group::update_all(core, body(command)?).await
        }
        Task::DELETE_SUBSCRIPTIONGROUP => group::delete(core, &header(command)?).await,
        Task::GET_CONSUME_STATS => group::consume_stats(core, &header(command)?).await,
        Task::GET_ALL_SUBSCRIPTIONGROUP_CONFIG => group::all(&core.view),
        Task::GET_SUBSCRIPTIONGROUP_CONFIG => group::one(&core.view, &named_group(command)?),
        Task::QUERY_TOPIC_CONSUME_BY_WHO => group::groups_of_topic(core, &named_topic(command)?),
        Task::GET_BROKER_CONSUME_STATS => {
            let AllConsumeStatsHeader { is_order } = header(command)?;
            group::all_consume_stats(core, is_order).await
        }
        Task::QUERY_CONSUME_TIME_SPAN => group::time_spans(core, &header(command)?).await,
        Task::QUERY_SUBSCRIPTION_BY_CONSUMER => group::subscription(core, header(command)?),
        Task::INVOKE_BROKER_TO_RESET_OFFSET => {
            aliases::reset_once(core, command, connection.peer_addr()).await
        }
        Task::CLONE_GROUP_OFFSET => offset::clone_offsets(core, &header(command)?).await,
        Task::QUERY_TOPICS_BY_CONSUMER => {
            offset::topics_of_group(&core.view, &named_group(command)?)
        }
        Task::GET_CONSUMER_RUNNING_INFO => {
            operate::client::running_info(&core.clients, command).await
        }
        Task::INVOKE_BROKER_TO_GET_CONSUMER_STATUS => {
            operate::client::consumer_status(core, &header(command)?).await
        }
        Task::CONSUME_MESSAGE_DIRECTLY => {
            operate::client::consume_directly(core, command, principal).await
        }
        Task::UNREGISTER_CLIENT => {
            let departure = clients::heartbeat::unregister(core, &header(command)?, connection)?;
            queue_locks::left(core, departure.into_iter().collect(), false);
            Ok(success())
        }
        Task::CHECK_CLIENT_CONFIG => clients::filter::check_client(&core.config, &body(command)?),
        Task::GET_CONSUMER_LIST_BY_GROUP => {
            match core.clients.lost_pulls.list_without(connection, command) {
                Some(list) => Ok(list),
                None => clients::ids::list(core, command).await,
            }
        }
        Task::NOTE_CONSUMERS_CHANGED => {
            core.clients
                .manager
                .notify_group(&header::<ConsumerGroupHeader>(command)?.consumer_group);
            Ok(success())
        }
        Task::GET_CONSUMER_CONNECTION_LIST => {
            let ConsumerGroupHeader { consumer_group } = header(command)?;
            clients::heartbeat::consumers(core, &consumer_group)
        }
        Task::GET_PRODUCER_CONNECTION_LIST => {
            let ProducerGroupHeader { producer_group } = header(command)?;
            clients::heartbeat::producers(&core.clients, &producer_group)
        }
        Task::GET_ALL_PRODUCER_INFO => clients::heartbeat::all_producers(core),
        Task::TRANSFER_LEADER => broker::transfer_leader(core, &header(command)?).await,
        Task::GET_READ_INDEX => follower_read::read_index(&core.replica).await,
        Task::GET_HELD_CONNECTIONS => Ok(core.address.answer_follower(command)),
        Task::RAFT_STATUS => broker::raft_status(core),
        Task::COMPARE_STATE => consistency::comparison::answer(core, command).await,
        Task::RAISE_FEATURE_LEVEL => role::level_raise::raise_on_request(core).await,
        Task::CHANGE_MEMBERS | Task::ADD_STANDBYS | Task::SWITCH_SITE => {
            role::members::change_on_request(core, command).await
        }
        Task::DRAIN_SENDS => permissions::drain(core, command).await,
        Task::SET_RETIRED => operate::retirement::set(core, command).await,
        Task::UPDATE_GATEWAY => gateways::operate(core, command).await,
        Task::GET_REMAINS => operate::retirement::remains(core).await,
        Task::GET_BROKER_CONFIG => broker::config(core),
        Task::UPDATE_BROKER_CONFIG => {
            settings::update(core, command, connection.peer_addr(), principal).await
        }
        Task::AUTH_CREATE_USER
        | Task::AUTH_UPDATE_USER
        | Task::AUTH_DELETE_USER
        | Task::AUTH_CREATE_ACL
        | Task::AUTH_UPDATE_ACL
        | Task::AUTH_DELETE_ACL => access::change(core, command).await,
        Task::AUTH_GET_USER | Task::AUTH_LIST_USER | Task::AUTH_GET_ACL | Task::AUTH_LIST_ACL => {
            access::read(core, command).await
        }
        Task::GET_AUDIT_LOG => access::audit_log(core, command).await,
        Task::NOTE_CHANGE => audit::take(core, command).await,
        Task::CHECK_ACCESS => current_accounts::answer(core, command).await,
        Task::GET_BROKER_RUNTIME_INFO => broker::runtime_info(core).await,
        Task::VIEW_BROKER_STATS_DATA => stats::named::view(core, &header(command)?),
        Task::GET_BROKER_HA_STATUS => replication::ha_status(core),
        Task::GET_BROKER_EPOCH_CACHE => replication::epochs(core),
        Task::CLEAN_EXPIRED_CONSUMEQUEUE => upkeep::clean_expired_queues(),
        Task::CLEAN_UNUSED_TOPIC => upkeep::clean_unused_topics(),
        Task::DELETE_EXPIRED_COMMITLOG => upkeep::delete_expired(&core.disk),
        Task::QUERY_CONSUME_QUEUE => upkeep::queue_units(core, &header(command)?),
        Task::QUERY_MESSAGE => message::by_key(core, &header(command)?, principal),
        Task::VIEW_MESSAGE_BY_ID => message::by_id(core, &header(command)?, principal),
    }
}

fn named_topic(command: &RemotingCommand) -> Result<String, Failure> {
    header(command).map(|TopicHeader { topic }| topic)
}

fn named_group(command: &RemotingCommand) -> Result<String, Failure> {
    header(command).map(|GroupHeader { group }| group)
}

fn at_offset(found: Result<i64, Failure>) -> Outcome {
    found.map(|offset| success().with_ext("offset", offset))
}
