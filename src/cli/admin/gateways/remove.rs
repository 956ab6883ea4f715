//! `purgeQueue`, `deleteQueue`, `deleteSession` and `deleteRetained`.

use raftmq_client::Admin;
use raftmq_protocol::gateway::operation::{Done, Operation, QueueName};
use serde_json::json;

use super::operate;
use crate::arguments::{AmqpQueueArgs, DeleteRetainedArgs, DeleteSessionArgs, GatewayGroupArgs};
use crate::common::{AdminError, print};

pub async fn purge_queue(admin: &Admin, arguments: &AmqpQueueArgs) -> Result<(), AdminError> {
    remove(admin, &arguments.group, Operation::PurgeQueue(name(arguments)), "messages purged").await
}

pub async fn delete_queue(admin: &Admin, arguments: &AmqpQueueArgs) -> Result<(), AdminError> {
    remove(
        admin,
        &arguments.group,
        Operation::DeleteQueue(name(arguments)),
        "messages deleted with the queue",
    )
    .await
}

pub async fn delete_session(
    admin: &Admin,
    arguments: &DeleteSessionArgs,
) -> Result<(), AdminError> {
    remove(
        admin,
        &arguments.group,
        Operation::DeleteSession(arguments.client_id.clone()),
        "sessions deleted",
    )
    .await
}

pub async fn delete_retained(
    admin: &Admin,
    arguments: &DeleteRetainedArgs,
) -> Result<(), AdminError> {
    remove(
        admin,
        &arguments.group,
        Operation::DeleteRetained(arguments.filter.clone()),
        "retained messages deleted",
    )
    .await
}

fn name(arguments: &AmqpQueueArgs) -> QueueName {
    QueueName { vhost: arguments.virtual_host.clone(), name: arguments.queue.clone() }
}

async fn remove(
    admin: &Admin,
    group: &GatewayGroupArgs,
    operation: Operation,
    what: &str,
) -> Result<(), AdminError> {
    let Done { count, mut problems } = operate(admin, &group.broker_name, &operation).await?;
    if let Some(problem) = problems.pop() {
        return Err(AdminError::Impossible(problem));
    }
    print(&group.common, || format!("{what}: {count}\n"), || json!({"count": count}))
}
