//! `allocateMQ`: previews the queue assignment for a given list of consumers.

use std::collections::BTreeMap;

use raftmq_client::{Admin, allocate_averagely};
use serde_json::json;

use crate::arguments::AllocateMqArgs;
use crate::common::{AdminError, print};

pub async fn queues(admin: &Admin, arguments: &AllocateMqArgs) -> Result<(), AdminError> {
    let queues = admin.readable_queues(&arguments.topic).await?;
    let members = &arguments.members;
    let of_member = |member: &String| {
        let share = allocate_averagely(&queues, members, member);
        (member.clone(), share)
    };
    let result: BTreeMap<_, _> = members.iter().map(of_member).collect();
    // mqadmin always prints JSON here.
    let json = || json!({"result": result});
    print(&arguments.common, || format!("{}\n", json()), json)
}
