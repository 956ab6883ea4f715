//! Lists the sessions and shared subscriptions for operators.

use raftmq_gateway::{Host, fan_out_use};
use raftmq_protocol::gateway::Gateway;
use raftmq_protocol::gateway::report::{Client, LISTED_MAX, Queue, Report};

use crate::Mqtt;
use crate::session::{Session, Share};

pub fn of(mqtt: &Mqtt, host: &dyn Host) -> Report {
    let client = |session: &Session| {
        let own = session.subscriptions.values().filter(|it| it.share == 0);
        Client {
            name: session.row.client_id.clone(),
            user: session.row.user.clone(),
            address: session.connection.map(|_| session.row.address.clone()).unwrap_or_default(),
            subscriptions: session.subscriptions.len(),
            waiting: own.map(|it| host.end(it.feed).max(it.next).abs_diff(it.next)).sum(),
            in_flight: session.flights.len(),
        }
    };
    let queue = |share: &Share| Queue {
        virtual_host: String::new(),
        name: format!("$share/{}/{}", share.group, mqtt.feeds[&share.feed].filter),
        consumers: share.members.len(),
        waiting: share.deliveries.waiting(host.end(share.feed)),
        in_flight: share.deliveries.in_flight(),
    };
    Report {
        protocol: Gateway::Mqtt.name().to_owned(),
        client_count: mqtt.sessions.len(),
        queue_count: mqtt.shares.len(),
        clients: mqtt.sessions.values().take(LISTED_MAX).map(client).collect(),
        queues: mqtt.shares.values().take(LISTED_MAX).map(queue).collect(),
        pools: vec![fan_out_use(&mqtt.routes)],
        ..Report::default()
    }
}
