//! MQTT and AMQP metrics. Except for the state size, only the leader reports samples.

use raftmq_base::metrics::text::Kind::{Counter, Gauge};
use raftmq_base::metrics::text::{Labels, Page};
use raftmq_protocol::gateway::Gateway;
use raftmq_protocol::gateway::report::{PoolUse, Queue, Report, UserUse};

use crate::gateways::Gateways;

pub(super) fn write(gateways: &Gateways, own: Labels<'_>, page: &mut Page) {
    let help = "Memory of the state of MQTT or AMQP. Its limit is gatewayStateBytesMax.";
    let mut family = page.family("raftmq_gateway_state_bytes", Gauge, help, own);
    for gateway in Gateway::ALL {
        let bytes = gateways.member.view.with_state(|state| state.rows(gateway).bytes());
        family.sample(&[("protocol", gateway.name())], bytes as u64);
    }
    let reports = gateways.reports();
    let mut each = |name, kind, help, figure: fn(&Report) -> u64| {
        let mut family = page.family(name, kind, help, own);
        for report in &reports {
            family.sample(&[("protocol", &report.protocol)], figure(report));
        }
    };
    let help = "Connections of MQTT or AMQP to all members (leader only).";
    each("raftmq_gateway_connections", Gauge, help, |it| it.connections as u64);
    let help = "Sessions of MQTT, also of absent clients, or clients of AMQP (leader only).";
    each("raftmq_gateway_clients", Gauge, help, |it| it.client_count as u64);
    let help = "Messages that retention removed before their delivery (leader only).";
    each("raftmq_gateway_removed_messages_total", Counter, help, |it| it.removed);

    write_pools(&reports, own, page);
    let mut each = |name, help, figure: fn(&Queue) -> u64| {
        let mut family = page.family(name, Gauge, help, own);
        for (report, queue) in
            reports.iter().flat_map(|it| it.queues.iter().map(move |queue| (it, queue)))
        {
            let labels = [
                ("protocol", &*report.protocol),
                ("vhost", &queue.virtual_host),
                ("queue", &queue.name),
            ];
            family.sample(&labels, figure(queue));
        }
    };
    let help =
        "Messages that wait in a queue of AMQP or a shared subscription of MQTT (leader only).";
    each("raftmq_gateway_queue_waiting_messages", help, |it| it.waiting);
    let help = "Unacked messages of a queue or shared subscription (leader only).";
    each("raftmq_gateway_queue_inflight_messages", help, |it| it.in_flight as u64);
    each("raftmq_gateway_queue_consumers", "Consumers of a queue (leader only).", |it| {
        it.consumers as u64
    });
}

fn write_pools(reports: &[Report], own: Labels<'_>, page: &mut Page) {
    let pools = || reports.iter().flat_map(|it| it.pools.iter().map(|pool| (&*it.protocol, pool)));
    let mut each = |name, help, figure: fn(&PoolUse) -> usize| {
        let mut family = page.family(name, Gauge, help, own);
        for (protocol, pool) in pools() {
            family.sample(&[("protocol", protocol), ("pool", &pool.name)], figure(pool) as u64);
        }
    };
    each("raftmq_gateway_pool_used", "What all users hold of a pool (leader only).", |it| it.used);
    each("raftmq_gateway_pool_limit", "A pool's limit, without its reserve (leader only).", |it| {
        it.limit
    });
    let mut each = |name, help, figure: fn(&UserUse) -> usize| {
        let mut family = page.family(name, Gauge, help, own);
        for (protocol, pool) in pools() {
            for user in &pool.users {
                family.sample(
                    &[("protocol", protocol), ("pool", &pool.name), ("user", &user.user)],
                    figure(user) as u64,
                );
            }
        }
    };
    each("raftmq_gateway_user_used", "What a user holds of a pool (leader only).", |it| it.used);
    each("raftmq_gateway_user_share", "What a user may hold of a pool now (leader only).", |it| {
        it.share
    });
}
