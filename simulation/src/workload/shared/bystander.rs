//! Checks isolation: a low-traffic client with its own topic must be served whenever other clients are, whatever they
//! do.

use raftmq_protocol::code::response;
use raftmq_protocol::record::records;
use tokio::time::sleep;

use super::remoting::field;
use super::{Clients, PAUSE, REQUEST_TIMEOUT, message};
use crate::cluster::client_address;
use crate::features::Feature;

const SERVED: &str = "a bystander is served while other clients are";
/// The name of this client's topic and consumer group.
const NAME: &str = "bystander";
/// The number of consecutive failures that counts as a violation. A fault can explain fewer.
const FAILURES_MAX: usize = 20;

impl Clients {
    pub(super) async fn stand_by(&self) {
        let (history, mut failures) = (&self.shared.history, 0);
        for number in 0.. {
            let before = history.acknowledged_by(0);
            sleep(5 * PAUSE).await;
            let Some(leader) = self.cluster.leader(0) else { continue };
            if self.round_trip(&client_address(0, leader), number).await == Some(number) {
                self.cluster.work.did(Feature::Bystander);
                failures = 0;
            } else if history.acknowledged_by(0) > before
                && !self.cluster.members[leader].machine.pace.is_short()
            {
                failures += 1;
            }
            if failures == FAILURES_MAX {
                return self
                    .cluster
                    .findings
                    .report(SERVED, format!("not {failures} times in a row"));
            }
        }
    }

    /// Sends a message on a new connection, and returns the number of the message at its offset.
    async fn round_trip(&self, leader: &str, number: u64) -> Option<u64> {
        let client = crate::clients::remoting();
        let sent =
            client.invoke(leader, self.sending(NAME, number, &[]), REQUEST_TIMEOUT).await.ok();
        let offset = field(&sent.filter(|answer| answer.code == response::SUCCESS)?, "queueOffset");
        let pulled = client
            .invoke(leader, message::pull(NAME, NAME, 0, offset), REQUEST_TIMEOUT)
            .await
            .ok()?;
        self.number_of(records(&pulled.body).next()?.ok()?.body)
    }
}
