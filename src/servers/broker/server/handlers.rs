//! The handler of each request that runs on a task of its own.

use std::sync::Arc;

use raftmq_net::remoting::header::{
    AllConsumeStatsHeader, ConsumerGroupHeader, GroupHeader, ProducerGroupHeader, TopicHeader,
};
use raftmq_net::remoting::{Connection, RemotingCommand};
use raftmq_protocol::code::response;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::front_end::{MAY_BE_RENEWED, MAY_BE_REPEATED};
use raftmq_protocol::requests::{Query, Task};

use crate::access::auth::Admitted;
use crate::access::{audit, current_accounts, user_connections};
use crate::duties::{consistency, delivery, role};
use crate::member::follower_read;
use crate::operate::{self, aliases};
use crate::parts::Parts;
use crate::policy::permissions;
use crate::request::answer::{Failure, Outcome, success, success_with};
use crate::request::fields::{body, header};
use crate::{clients, consume, gateways, produce, stats};

pub async fn call_handler(
    parts: &Arc<Parts>,
    task: Task,
    command: &RemotingCommand,
    connection: &Arc<Connection>,
    admitted: &Admitted,
) -> Outcome {
    let (member, principal) = (&parts.member, &admitted.principal(&parts.access, command.code));
    use consume::{assignment, offsets, pop, queue_locks};
    use operate::{access, broker, group, message, offset, replication, settings, topic, upkeep};
    let may_be_renewed = || command.ext_fields.get(MAY_BE_RENEWED).is_some();
    match task {
        Task::CONSUMER_SEND_MSG_BACK => {
            produce::send_back::take(
                &parts.producing,
                &header(command)?,
                command.version,
                principal,
            )
            .await?;
            Ok(success())
        }
        Task::SEND_REPLY_MESSAGE | Task::SEND_REPLY_MESSAGE_V2 => {
            produce::reply::take(&parts.producing, command, connection.peer_addr()).await
        }
        Task::END_TRANSACTION => {
            let decision = header(command)?;
            let may_be_repeated = command.ext_fields.get(MAY_BE_REPEATED).is_some();
            match produce::transactions::end(&parts.policy, &decision, principal).await {
                Err(ended) if may_be_repeated && ended.code == response::ILLEGAL_OPERATION => {
                    produce::ended_transaction::confirm(&member.view, &decision, command)?;
                }
                outcome => outcome?,
            }
            Ok(success())
        }
        Task::RESUME_CHECK_HALF_MESSAGE => {
            produce::transactions::resume(&parts.policy, &header(command)?, principal).await?;
            Ok(success())
        }
        Task::RECALL_MESSAGE => {
            let id = produce::recall::recall(member, &header(command)?).await?;
            Ok(success().with_ext("msgId", id))
        }
        Task::CHECK_TRANSACTION_STATE => delivery::transactions::pass_on(&parts.clients, command),
        Task::STORE_COPIES => produce::mirrored::store(&parts.policy, command).await,
        Task::GET_MIRROR_PROGRESS => produce::mirrored::progress(member, command).await,
        Task::GET_ALL_CONSUMER_OFFSET => Ok(success_with(offsets::all(member).await?.encode())),
        Task::QUERY_CONSUMER_OFFSET => {
            at_offset(offsets::query(&parts.consuming, header(command)?, connection.id()).await)
        }
        Task::SEARCH_OFFSET_BY_TIMESTAMP => {
            at_offset(offsets::search_by_time(member, &header(command)?).await)
        }
        Task::GET_MAX_OFFSET => at_offset(offsets::max(member, &header(command)?).await),
        Task::GET_MIN_OFFSET => at_offset(offsets::min(member, &header(command)?).await),
        Task::GET_EARLIEST_MSG_STORETIME => {
            let timestamp_ms = offsets::earliest_time_ms(member, &header(command)?).await?;
            Ok(success().with_ext("timestamp", timestamp_ms))
        }
        Task::QUERY_ASSIGNMENT => {
            Ok(success_with(assignment::query(&parts.clients, &body(command)?).await.encode()))
        }
        Task::SET_MESSAGE_REQUEST_MODE => assignment::set_mode(member, &body(command)?).await,
        Task::LOCK_BATCH_MQ => {
            Ok(success_with(queue_locks::lock(&parts.clients, body(command)?).await?.encode()))
        }
        Task::UNLOCK_BATCH_MQ => {
            queue_locks::unlock(member, body(command)?).await?;
            Ok(success())
        }
        Task::POP_MESSAGE => {
            let gone = connection.closing();
            Ok(pop::remoting::popped(
                &pop::receive::pop(&parts.consuming, &header(command)?, admitted, gone).await?,
            ))
        }
        Task::POP_LITE_MESSAGE => {
            let gone = connection.closing();
            let popped =
                pop::lite::receive::pop(&parts.consuming, &header(command)?, admitted, gone)
                    .await?;
            Ok(pop::remoting::popped_lite(&popped))
        }
        Task::LITE_SUBSCRIPTION_CTL => {
            let channel = Arc::clone(connection) as _;
            pop::lite::subscribe::change(&parts.consuming, &body(command)?, channel).await?;
            Ok(success())
        }
        Task::NOTIFICATION => {
            let gone = connection.closing();
            Ok(pop::remoting::notice(
                &pop::notification::wait(&parts.consuming, &header(command)?, admitted, gone)
                    .await?,
            ))
        }
        Task::PEEK_MESSAGE => Ok(pop::remoting::peeked(
            &pop::notification::peek(&parts.consuming, &header(command)?, principal).await?,
        )),
        Task::POLLING_INFO => {
            let count = pop::notification::polling(&parts.consuming, &header(command)?).await?;
            Ok(success().with_ext("pollingNum", count as u64))
        }
        Task::ACK_MESSAGE => {
            pop::ack::one(&parts.consuming, &header(command)?, may_be_renewed()).await
        }
        Task::BATCH_ACK_MESSAGE => {
            pop::ack::many(&parts.consuming, &body(command)?).await?;
            Ok(success())
        }
        Task::CHANGE_MESSAGE_INVISIBLETIME => {
            let changed =
                pop::invisible_time::change(&parts.consuming, &header(command)?, may_be_renewed())
                    .await?;
            Ok(pop::remoting::changed(&changed))
        }
        Task::UPDATE_AND_CREATE_TOPIC => {
            topic::update(&parts.policy, header(command)?, principal).await
        }
        Task::UPDATE_AND_CREATE_TOPIC_LIST => {
            topic::update_all(&parts.policy, body(command)?, principal).await
        }
        Task::UPDATE_AND_CREATE_STATIC_TOPIC => {
            operate::static_topic::update(parts, header(command)?, body(command)?, principal).await
        }
        Task::DELETE_TOPIC_IN_BROKER => {
            topic::delete(&parts.consuming, &named_topic(command)?).await
        }
        Task::GET_TOPIC_STATS_INFO => topic::stats(member, &named_topic(command)?).await,
        Task::GET_ALL_TOPIC_CONFIG => topic::all(&member.view),
        Task::GET_TOPIC_CONFIG => topic::one(&member.view, &named_topic(command)?),
        Task::GET_SYSTEM_TOPIC_LIST_FROM_BROKER => topic::system_topics(member),
        Task::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => group::update(member, body(command)?).await,
        Task::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => {
            group::update_all(member, body(command)?).await
        }
        Task::DELETE_SUBSCRIPTIONGROUP => group::delete(&parts.consuming, &header(command)?).await,
        Task::GET_CONSUME_STATS => group::consume_stats(&parts.consuming, &header(command)?).await,
        Task::GET_ALL_SUBSCRIPTIONGROUP_CONFIG => group::all(&member.view),
        Task::GET_SUBSCRIPTIONGROUP_CONFIG => group::one(&member.view, &named_group(command)?),
        Task::QUERY_TOPIC_CONSUME_BY_WHO => {
            group::groups_of_topic(&parts.clients, &named_topic(command)?)
        }
        Task::GET_BROKER_CONSUME_STATS => {
            let AllConsumeStatsHeader { is_order } = header(command)?;
            group::all_consume_stats(&parts.consuming, is_order).await
        }
        Task::QUERY_CONSUME_TIME_SPAN => {
            group::time_spans(&parts.consuming, &header(command)?).await
        }
        Task::QUERY_SUBSCRIPTION_BY_CONSUMER => {
            group::subscription(&parts.clients, header(command)?)
        }
        Task::INVOKE_BROKER_TO_RESET_OFFSET => {
            aliases::reset_once(parts, command, connection.peer_addr()).await
        }
        Task::CLONE_GROUP_OFFSET => {
            offset::clone_offsets(&parts.consuming, &header(command)?).await
        }
        Task::QUERY_TOPICS_BY_CONSUMER => {
            offset::topics_of_group(&member.view, &named_group(command)?)
        }
        Task::GET_CONSUMER_RUNNING_INFO => {
            operate::client::running_info(&parts.clients, command).await
        }
        Task::INVOKE_BROKER_TO_GET_CONSUMER_STATUS => {
            operate::client::consumer_status(&parts.clients, &header(command)?).await
        }
        Task::CONSUME_MESSAGE_DIRECTLY => {
            operate::client::consume_directly(parts, command, principal).await
        }
        Task::UNREGISTER_CLIENT => {
            let departure =
                clients::heartbeat::unregister(&parts.clients, &header(command)?, connection)?;
            queue_locks::left(&parts.clients, departure.into_iter().collect(), false);
            Ok(success())
        }
        Task::CHECK_CLIENT_CONFIG => clients::filter::check_client(&member.config, &body(command)?),
        Task::GET_CONSUMER_LIST_BY_GROUP => {
            match parts.clients.lost_pulls.list_without(connection, command) {
                Some(list) => Ok(list),
                None => clients::ids::list(&parts.clients, command).await,
            }
        }
        Task::NOTE_CONSUMERS_CHANGED => {
            parts
                .clients
                .manager
                .notify_group(&header::<ConsumerGroupHeader>(command)?.consumer_group);
            Ok(success())
        }
        Task::GET_CONSUMER_CONNECTION_LIST => {
            let ConsumerGroupHeader { consumer_group } = header(command)?;
            clients::heartbeat::consumers(&parts.clients, &consumer_group)
        }
        Task::GET_PRODUCER_CONNECTION_LIST => {
            let ProducerGroupHeader { producer_group } = header(command)?;
            clients::heartbeat::producers(&parts.clients, &producer_group)
        }
        Task::GET_ALL_PRODUCER_INFO => clients::heartbeat::all_producers(&parts.clients),
        Task::TRANSFER_LEADER => broker::transfer_leader(&parts.consuming, &header(command)?).await,
        Task::GET_READ_INDEX => follower_read::read_index(&member.replica).await,
        Task::LEASE_GROUP_ADDRESS => {
            crate::group_address::grants::answer(&parts.group_address, command).await
        }
        Task::GET_HELD_CONNECTIONS => Ok(parts.group_address.answer_follower(command)),
        Task::RAFT_STATUS => broker::raft_status(&parts.leadership, &command.ext_fields),
        Task::COMPARE_STATE => consistency::comparison::answer(&parts.consistency, command).await,
        Task::RAISE_FEATURE_LEVEL => role::level_raise::raise_on_request(member).await,
        Task::CHANGE_MEMBERS | Task::ADD_STANDBYS | Task::SWITCH_SITE => {
            role::members::change_on_request(member, command).await
        }
        Task::DRAIN_SENDS => permissions::begin_send_drain(member, command).await,
        Task::REWIND_TIME => operate::time::rewind(&parts.delivery).await,
        Task::END_RETENTION_HOLD => operate::time::end_retention_hold(member).await,
        Task::SET_RETIRED => operate::retirement::set(member, command).await,
        Task::UPDATE_GATEWAY => gateways::operate(&parts.gateways, command).await,
        Task::GET_REMAINS => operate::retirement::remains(&parts.consuming).await,
        Task::GET_BROKER_CONFIG => broker::config(member),
        Task::UPDATE_BROKER_CONFIG => {
            settings::update(member, command, connection.peer_addr(), principal).await
        }
        Task::AUTH_CREATE_USER
        | Task::AUTH_UPDATE_USER
        | Task::AUTH_DELETE_USER
        | Task::AUTH_CREATE_ACL
        | Task::AUTH_UPDATE_ACL
        | Task::AUTH_DELETE_ACL => access::change(&parts.access, command).await,
        Task::AUTH_GET_USER | Task::AUTH_LIST_USER | Task::AUTH_GET_ACL | Task::AUTH_LIST_ACL => {
            access::read(&parts.access, command).await
        }
        Task::ROTATE_PASSWORD => access::rotate_password(&parts.access, command).await,
        Task::GET_USER_CONNECTIONS => user_connections::report(&parts.access, command),
        Task::GET_AUDIT_LOG => access::audit_log(member, command).await,
        Task::NOTE_CHANGE => audit::take(member, command).await,
        Task::CHECK_ACCESS => current_accounts::answer(&parts.access, command).await,
        Task::GET_BROKER_RUNTIME_INFO => {
            broker::runtime_info(parts, admitted.may_list_users(&parts.access)).await
        }
        Task::VIEW_BROKER_STATS_DATA
            if command.ext_fields.get("statsName") == Some(Query::Gateways.name())
                && !admitted.may_list_users(&parts.access) =>
        {
            access::without_other_users(parts.gateways.reports(), &admitted.caller)
        }
        Task::VIEW_BROKER_STATS_DATA => stats::named::view(parts, &header(command)?),
        Task::GET_BROKER_HA_STATUS => replication::ha_status(member),
        Task::GET_BROKER_EPOCH_CACHE => replication::epochs(member),
        Task::CLEAN_EXPIRED_CONSUMEQUEUE => upkeep::clean_expired_queues(),
        Task::CLEAN_UNUSED_TOPIC => upkeep::clean_unused_topics(),
        Task::DELETE_EXPIRED_COMMITLOG => upkeep::delete_expired(&member.disk),
        Task::QUERY_CONSUME_QUEUE => upkeep::queue_units(&parts.clients, &header(command)?),
        Task::QUERY_MESSAGE => message::by_key(&parts.access, &header(command)?, principal),
        Task::VIEW_MESSAGE_BY_ID => message::by_id(&parts.access, &header(command)?, principal),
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
