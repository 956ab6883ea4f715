//! Drives one gateway for one term: feeds its protocol state machine, proposes its steps (batches of changes), and
//! writes the output to clients.
//!
//! Invariant: output reaches clients only after its step is applied. A state machine whose step failed is discarded,
//! and the next one is loaded only after every earlier step is resolved.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::future::{Fuse, FusedFuture as _, FutureExt as _};
use raft_log::Term;
use raftmq_config::BrokerConfig;
use raftmq_gateway::{
    BadRow, ConnectionId, Limits, Machine, Output, Publication, Rows, Step, TICK_MS,
};
use raftmq_protocol::gateway::Gateway;
use raftmq_protocol::names::REGION;
use raftmq_protocol::properties::{self, MSG_REGION, UNIQ_KEY};
use raftmq_replication::linger::{Choice, Linger};
use raftmq_replication::machine::Refusal;
use raftmq_state_machine::state::Row;
use raftmq_state_machine::{GatewayMessage, GatewayStep, Guard, NewMessage, Write, WriteError};
use tokio::time::{Duration, Instant, MissedTickBehavior, interval, sleep, sleep_until};

use super::host::BrokerHost;
use super::link::{Event, Pipe};
use super::{Gateways, Shared};
use crate::access::AccessControl;
use crate::access::seen_users::Source;
use crate::member::propose::WritePermit;
use crate::member::{Identity, Member};

const TICK: Duration = Duration::from_millis(TICK_MS.unsigned_abs());
/// Backoff before retrying a step that found the proposal queue full.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// How long a step is retried before the clients are disconnected.
const RETRY_LIMIT: Duration = Duration::from_secs(5);
/// The size at which a step accepts no more work. A step is always first in its log entry.
const STEP_BYTES_TARGET: usize = 256 << 10;
/// Allowance for the properties of a maximum-size message.
const PROPERTIES_ROOM_BYTES: usize = 32 << 10;

/// Runs until this member no longer leads in the term.
pub async fn run(gateways: Arc<Gateways>, gateway: Gateway, term: Term) {
    let member = &gateways.member;
    let shared = gateways.of(gateway);
    let _turn = shared.turn.lock().await;
    while member.leads_in(term) {
        if store(member, gateway, term, Step::default()).await.is_ok() {
            let mut driver = match Driver::load(&gateways, gateway, term) {
                Ok(driver) => driver,
                Err(error) => {
                    return tracing::error!(gateway = gateway.name(), %error, "a gateway cannot start");
                }
            };
            if let Err(refusal) = driver.serve().await
                && member.leads_in(term)
            {
                tracing::warn!(gateway = gateway.name(), %refusal, "a gateway write failed; clients must reconnect");
            }
        }
        sleep(TICK).await;
    }
}

/// Proposes a step, and returns its outputs when it is applied.
async fn store(
    member: &Member,
    gateway: Gateway,
    term: Term,
    step: Step,
) -> Result<Vec<Output>, WriteError> {
    let began = Instant::now();
    loop {
        let write = {
            let row = |(key, value): (&String, &Option<Bytes>)| Row {
                key: key.clone(),
                value: value.clone(),
            };
            let (rows, now_ms) =
                (step.rows.iter().map(row).collect(), raftmq_base::clock::now_ms());
            let messages =
                step.messages.iter().map(|it| completed(&member.identity, it, now_ms)).collect();
            let step = GatewayStep {
                gateway,
                term,
                rows,
                messages,
                ended_queues: step.ended_queues.clone(),
            };
            Write::new(Guard::Gateway(Box::new(step)), [])
        };
        match member.write(WritePermit::ACCEPTED, write).await {
            Err(WriteError::Refused(Refusal::Overloaded)) if began.elapsed() < RETRY_LIMIT => {
                sleep(RETRY_PAUSE).await
            }
            outcome => return outcome.map(|_| step.outputs),
        }
    }
}

/// Completes a published message with the fields and properties that every record has.
fn completed(identity: &Identity, given: &Publication, now_ms: i64) -> GatewayMessage {
    let mut all = BytesMut::with_capacity(given.properties.len() + 96);
    all.extend_from_slice(&given.properties);
    properties::append(&mut all, UNIQ_KEY, &identity.unique_ids.next(now_ms));
    properties::append(&mut all, MSG_REGION, REGION);
    let message = NewMessage {
        flag: 0,
        sys_flag: 0,
        born_timestamp_ms: now_ms,
        born_host: given.born_host,
        store_host: identity.address,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body: given.body.clone(),
        properties: all.freeze(),
    };
    GatewayMessage {
        topic: Arc::clone(&given.topic),
        spread: given.spread,
        queues: given.queues.clone(),
        message,
    }
}

/// Returns whether a certificate with this common name authenticates a user. Never true for the cluster's internal
/// user.
fn is_identity(access: &AccessControl, name: &str) -> bool {
    access.member.config.gateway_certificate_identity
        && access.authorizer.options().own.as_ref().is_none_or(|own| own.signing.access_key != name)
}

fn limits(config: &BrokerConfig) -> Limits {
    let segment_bytes = usize::try_from(config.mapped_file_size_commit_log).unwrap_or(usize::MAX);
    let entry_bytes = config.memory_shares().entry_bytes_max.min(segment_bytes / 2);
    let message_bytes_max = config.max_message_size;
    Limits {
        message_bytes_max,
        step_bytes_target: STEP_BYTES_TARGET.min(entry_bytes / 16),
        // A step has at most one large unit of work. The rest is for small ones, and for the names that routing adds.
        work_bytes_max: (entry_bytes / 3 * 2).max(message_bytes_max + PROPERTIES_ROOM_BYTES),
    }
}

/// A gateway's state machine and its connections, which close when the driver is dropped.
struct Driver<'a> {
    gateways: &'a Gateways,
    gateway: Gateway,
    term: Term,
    shared: &'a Shared,
    pipes: BTreeMap<ConnectionId, Arc<Pipe>>,
    linger: Linger,
}

impl<'a> Driver<'a> {
    fn load(
        gateways: &'a Arc<Gateways>,
        gateway: Gateway,
        term: Term,
    ) -> Result<Driver<'a>, BadRow> {
        let member = &gateways.member;
        let copy = |(key, value): (&Arc<str>, &Bytes)| (Arc::clone(key), value.clone());
        let rows =
            Rows(member.view.with_state(|state| state.rows(gateway).below("").map(copy).collect()));
        let (shared, config) = (gateways.of(gateway), &member.config);
        let driver = Driver {
            gateways,
            gateway,
            term,
            shared,
            pipes: BTreeMap::new(),
            linger: Linger::default(),
        };
        debug_assert!(shared.machine.lock().is_none(), "the earlier state machine is discarded");
        // Open the inbox before the state machine reads any queue, so that it misses no arrival.
        shared.inbox.open();
        let (pools, former) = Default::default();
        let host = Arc::new(BrokerHost { gateways: Arc::clone(gateways), gateway, pools, former });
        let protocol = match gateway {
            Gateway::Mqtt => {
                let settings = raftmq_mqtt::Settings {
                    anonymous_user: config.mqtt_anonymous_user.clone(),
                    keep_alive_max_s: config.mqtt_keep_alive_max_s,
                    session_expiry_s: config.mqtt_session_expiry_s,
                };
                raftmq_mqtt::load(&rows, &*host, settings)?
            }
            Gateway::Amqp => {
                // Commas are separators too. The unsplit name also stays valid, because earlier releases read it that
                // way.
                let listed =
                    config.amqp_virtual_hosts.split(';').flat_map(|it| it.split(',').chain([it]));
                let names =
                    BTreeSet::from_iter(listed.map(str::trim).filter(|name| !name.is_empty()))
                        .into_iter();
                let virtual_hosts = names.map(str::to_owned).collect();
                raftmq_amqp::load(&rows, &*host, raftmq_amqp::Settings { virtual_hosts })?
            }
        };
        *shared.machine.lock() = Some(Machine::new(protocol, &rows, host, limits(&member.config))?);
        Ok(driver)
    }

    fn with_machine<T>(
        &mut self,
        work: impl FnOnce(&mut Machine, &mut BTreeMap<ConnectionId, Arc<Pipe>>) -> T,
    ) -> T {
        work(
            self.shared.machine.lock().as_mut().expect("a driver has its machine"),
            &mut self.pipes,
        )
    }

    async fn serve(&mut self) -> Result<(), WriteError> {
        let (gateways, shared) = (self.gateways, self.shared);
        let (mut role, mut ticks) = (gateways.role.subscribe(), interval(TICK));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut in_flight = pin!(Fuse::terminated());
        // The message count of the step in flight, and when it was proposed.
        let mut proposed = (0, Instant::now());
        while gateways.member.leads_in(self.term) {
            self.take_events();
            let mut has_work = false;
            let lingers_until = in_flight.is_terminated().then(|| self.lingers_until()).flatten();
            if in_flight.is_terminated() && lingers_until.is_none() {
                let (step, has_more) =
                    self.with_machine(|machine, _| (machine.take_step(), machine.has_work()));
                let is_stored = step.has_changes();
                inject_bug!(AnswersBeforeStep => let step = self.answered_early(step));
                if is_stored {
                    self.linger.proposed();
                    proposed = (step.messages.len(), Instant::now());
                    in_flight.set(store(&gateways.member, self.gateway, self.term, step).fuse());
                    // Start the next step with the input that had to wait for this one.
                    self.take_events();
                } else {
                    self.release(step.outputs);
                    has_work = has_more;
                }
            }
            tokio::select! {
                biased;
                outputs = &mut in_flight, if !in_flight.is_terminated() => {
                    let publishers = proposed.0 + self.with_machine(|machine, _| machine.gathered().0);
                    self.linger.committed(publishers, proposed.1.elapsed(), Instant::now());
                    self.release(outputs?);
                    self.with_machine(|machine, _| machine.applied());
                }
                _ = ticks.tick() => {
                    // Process pending input first, so that it counts for keep-alive checks.
                    self.take_events();
                    self.with_machine(|machine, _| machine.tick());
                }
                () = shared.inbox.filled.notified() => {}
                _ = role.changed() => {}
                () = sleep_until(lingers_until.unwrap_or(proposed.1)), if lingers_until.is_some() => {}
                () = tokio::task::yield_now(), if has_work => {}
            }
        }
        Ok(())
    }

    /// Returns how long to linger (as a deadline) for the publishers that the previous step acked. Otherwise publishers
    /// would stay split between two alternating steps, and each would wait for both.
    fn lingers_until(&mut self) -> Option<Instant> {
        let (messages, is_full) = self.with_machine(|machine, _| machine.gathered());
        match self.linger.choose(messages, false, Instant::now()) {
            Choice::AwaitCallers(_, until) if !is_full => Some(until),
            _ => None,
        }
    }

    fn take_events(&mut self) {
        let (gateways, events) = (self.gateways, self.shared.inbox.take());
        self.with_machine(|machine, pipes| {
            for event in events {
                match event {
                    Event::Opened(id, mut peer, pipe) => {
                        peer.identity.take_if(|name| !is_identity(&gateways.access, name));
                        pipes.insert(id, pipe);
                        machine.open(id, peer);
                    }
                    Event::Ordered(id, operation, pipe) => {
                        pipes.insert(id, pipe);
                        machine.order(id, operation);
                    }
                    Event::Received(id, bytes) => machine.receive(id, bytes),
                    Event::Dismissed(id) => machine.dismiss(id),
                    Event::Sent(id, bytes) => machine.sent(id, bytes),
                    Event::Arrived(queues) => {
                        queues.into_iter().for_each(|(queue, end)| machine.arrive(queue, end))
                    }
                }
            }
            machine.read(|id| pipes.get(&id).into_iter().for_each(|pipe| pipe.ask_for_more()));
        });
    }

    fn release(&mut self, outputs: Vec<Output>) {
        for Output { connection, bytes, is_last } in outputs {
            if let Some(pipe) = self.pipes.get(&connection) {
                pipe.put(bytes, is_last);
            }
            if is_last {
                self.pipes.remove(&connection);
                self.forget_user(connection);
            }
        }
    }

    fn forget_user(&self, connection: ConnectionId) {
        self.gateways.access.seen_users.closed(Source::Gateway(self.gateway, connection));
    }

    #[cfg(madsim)]
    fn answered_early(&mut self, mut step: Step) -> Step {
        self.release(std::mem::take(&mut step.outputs));
        step
    }
}

impl Drop for Driver<'_> {
    fn drop(&mut self) {
        self.shared.inbox.close();
        self.pipes.keys().for_each(|id| self.forget_user(*id));
        // Take the state machine out to break a reference cycle: its host holds the gateways.
        if let Some(machine) = self.shared.machine.lock().take() {
            self.pipes.iter().for_each(|(id, pipe)| pipe.put(machine.shutdown_notice(*id), true));
        }
    }
}
