//! A client that sends to one machine whatever the routes say, as a producer with an old route would.

use std::sync::Arc;
use std::time::Duration;

use raftmq_protocol::code::response;
use raftmq_protocol::properties::PropertiesBuilder;
use tokio::time::sleep;

use super::message;
use crate::clients;
use crate::cluster::{Cluster, client_address};
use crate::invariants::one_history::{Told, Witnessed};

/// The topic of its messages.
pub const TESTIMONY: &str = "testimony";
const PATIENCE: Duration = Duration::from_secs(1);
/// Short, because a second group may serve only for a moment.
const PAUSE: Duration = Duration::from_millis(100);

/// Sends one message after the other, for ever.
pub async fn witness(cluster: Arc<Cluster>, group: usize, machine: usize, witnessed: Witnessed) {
    let (client, address) = (clients::remoting(), client_address(group, machine));
    loop {
        let (number, counts) = witnessed.sends(machine);
        let body = message::body(number, cluster.parameters.body_bytes_max);
        let command = message::request("witnesses", TESTIMONY, PropertiesBuilder::new(), body);
        let answer = client.invoke(&address, command, PATIENCE).await.ok();
        if let Some(answer) = answer.filter(|answer| answer.code == response::SUCCESS && counts) {
            let position = message::position_in(&answer);
            cluster.trace.note(format_args!("witness: n{machine} has {number} at {position}"));
            witnessed.is_told(Told { number, machine, position });
        }
        sleep(PAUSE).await;
    }
}
