//! Asks the leaders how far the application's consumers have come.

use std::collections::{BTreeMap, BTreeSet};

use raftmq_base::output;
use raftmq_client::{Admin, MessageModel};
use raftmq_protocol::gateway::report::Report;
use raftmq_protocol::names::is_system_group;
use raftmq_protocol::requests::Query;

use super::Failure;
use super::traffic::{SharedTraffic, Traffic};
use crate::load;

/// The progress of a consumer group, an AMQP queue or an MQTT session.
#[derive(Debug, Clone, Default)]
struct Consumer {
    /// The consumed offset and the end of each queue.
    queues: BTreeMap<String, (i64, i64)>,
    dead_letters: i64,
}

/// The progress of all consumers at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct Backlog {
    consumers: BTreeMap<String, Consumer>,
    outstanding: BTreeSet<(String, String)>,
}

impl Backlog {
    pub(super) async fn read(
        admin: Admin,
        leaders: Vec<String>,
        traffic: SharedTraffic,
    ) -> Result<Backlog, Failure> {
        let mut consumers: BTreeMap<String, Consumer> = BTreeMap::new();
        for leader in &leaders {
            let rows: Vec<(String, bool, u64, i64, f64, i64)> =
                serde_json::from_slice(&admin.table(leader, Query::Groups.name(), "").await?)?;
            for (group, .., dead_letters) in rows {
                if is_system_group(&group) || load::GROUPS.contains(&group.as_str()) {
                    continue;
                }
                // A broadcast consumer keeps its offsets to itself.
                let connection =
                    admin.consumer_connection(leader, &group).await?.unwrap_or_default();
                if connection.message_model == MessageModel::Broadcasting {
                    continue;
                }
                let mut queues = admin.consume_stats(leader, &group, None).await?.offset_table.0;
                // A group that has received nothing has no offsets by which its topics are found.
                if !traffic.lock().groups.contains_key(&group) {
                    for topic in connection.subscription_table.keys() {
                        queues.append(
                            &mut admin
                                .consume_stats(leader, &group, Some(topic))
                                .await?
                                .offset_table
                                .0,
                        );
                    }
                }
                let consumer = consumers.entry(group).or_default();
                consumer.dead_letters += dead_letters;
                consumer.queues.extend(queues.iter().map(|(queue, it)| {
                    (format!("{queue:?}"), (it.consumer_offset, it.broker_offset))
                }));
            }
            let reports: Vec<Report> =
                serde_json::from_slice(&admin.table(leader, Query::Gateways.name(), "").await?)?;
            for Report { protocol, clients, queues, .. } in reports {
                let clients = clients
                    .into_iter()
                    .filter(|_| protocol == "mqtt")
                    .map(|it| (it.name, it.waiting, it.in_flight));
                for (name, waiting, in_flight) in
                    queues.into_iter().map(|it| (it.name, it.waiting, it.in_flight)).chain(clients)
                {
                    // A queue that the application never reads, as one for dead letters, is no backlog.
                    let Some(committed) = traffic.lock().groups.get(&name).map(|it| it.committed)
                    else {
                        continue;
                    };
                    let end = committed + waiting as i64 + in_flight as i64;
                    consumers
                        .entry(name)
                        .or_default()
                        .queues
                        .insert(protocol.clone(), (committed, end));
                }
            }
        }
        consumers.retain(|_, consumer| !consumer.queues.is_empty());
        Ok(Backlog { consumers, outstanding: traffic.lock().outstanding.clone() })
    }

    /// The consumers that have not committed all that they had at `mark`, with the number of messages.
    pub(super) fn behind(&self, mark: &Backlog) -> BTreeMap<String, i64> {
        let each = self.consumers.iter().map(|(name, consumer)| {
            let left = |(queue, (consumed, end)): (&String, &(i64, i64))| {
                Some((mark.consumers.get(name)?.queues.get(queue)?.1.min(*end) - consumed).max(0))
            };
            // A message that became a dead letter after its last retry does not come again.
            let leased =
                self.outstanding.intersection(&mark.outstanding).filter(|it| it.0 == *name).count();
            (
                name.clone(),
                consumer
                    .queues
                    .iter()
                    .filter_map(left)
                    .sum::<i64>()
                    .max(leased as i64 - consumer.dead_letters),
            )
        });
        each.filter(|(_, left)| *left > 0).collect()
    }

    /// A table of the consumers. Empty if there are none.
    pub(super) fn table(&self, traffic: &Traffic) -> String {
        let behind = self.behind(self);
        let rows = String::from_iter(self.consumers.iter().map(
            |(name, Consumer { dead_letters, .. })| {
                let (backlog, repeated) = (
                    behind.get(name).unwrap_or(&0),
                    traffic.groups.get(name).map_or(0, |it| it.repeated),
                );
                format!(
                    "\n{:<32}{backlog:>10}{repeated:>14}{dead_letters:>14}",
                    output::escaped(name)
                )
            },
        ));
        let head =
            format!("{:<32}{:>10}{:>14}{:>14}", "group", "backlog", "redeliveries", "dead letters");
        if rows.is_empty() { rows } else { head + &rows }
    }
}
