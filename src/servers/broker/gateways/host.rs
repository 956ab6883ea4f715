//! Implements the gateways' `Host` on the group's applied state, under the same rules as for all other clients.
//!
//! Invariant: every permission is checked against current accounts. A gateway runs only on the leader, which has them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use parking_lot::Mutex;
use raftmq_access::{Account, Caller, Denied, Principal, gateway_rules};
use raftmq_gateway::{Batch, ConnectionId, Host, Permission, Pools, Refusal, StoredMessage, User};
use raftmq_grpc::plain_body;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::gateway::{FORMER_USER_ROWS, Gateway, Target};
use raftmq_protocol::record::records;
use raftmq_protocol::topic::permission;
use raftmq_protocol::{light_queue, sysflag};
use raftmq_state_machine::{FetchLimits, FetchStatus};
use tokio::time::Instant;

use super::Gateways;
use crate::access::refusal_log::Attempt;
use crate::access::seen_users::Source;
use crate::policy::admission::{Origin, Sent};
use crate::policy::message_size::check_body;
use crate::policy::permissions::Permissions;
use crate::request::answer::Failure;

/// Approximate size limit of one read. At least one message is always returned.
const READ_BYTES: usize = 256 << 10;

pub struct BrokerHost {
    pub gateways: Arc<Gateways>,
    pub gateway: Gateway,
    pub pools: Arc<Pools>,
    /// The rights of deleted users, each with the row from which it was decoded.
    pub former: Mutex<BTreeMap<String, (Bytes, Arc<Account>)>>,
}

/// Compares two secrets in constant time.
fn are_equal(one: &[u8], other: &[u8]) -> bool {
    subtle::ConstantTimeEq::ct_eq(one, other).into()
}

fn quota_name(user: &User) -> String {
    if user.name.is_empty() { user.address.ip().to_string() } else { user.name.clone() }
}

impl BrokerHost {
    fn caller(&self, user: &User) -> Result<Caller, Denied> {
        let (access, name) = (&self.gateways.access, Some(&*user.name).filter(|it| !it.is_empty()));
        access.authorizer.identify(
            &access.member.accounts(),
            name,
            || access.now_ms(),
            |password| {
                user.password
                    .as_ref()
                    .is_none_or(|it| are_equal(it, password.secret().expose().as_bytes()))
            },
        )
    }

    fn principal(&self, user: &User) -> Result<Principal, Denied> {
        let (authorizer, caller) = (&self.gateways.access.authorizer, self.caller(user)?);
        // Use the relay request code, so that whitelisted remoting requests grant nothing here.
        Ok(authorizer.principal(&caller, request::RELAY_CONNECTION, user.address.ip()))
    }

    fn check_topic(&self, topic: &str) -> Result<(), Refusal> {
        let view = &self.gateways.member.view;
        if view.rules(topic).is_some_and(|rules| rules.is_compacted || rules.mapping.is_some()) {
            return Err(Refusal::Invalid(format!(
                "{topic} is compacted or static: publish under another name"
            )));
        }
        Ok(())
    }
}

impl Host for BrokerHost {
    fn now_ms(&self) -> i64 {
        self.gateways.member.replica.now_ms()
    }

    fn has_accounts(&self) -> bool {
        self.gateways.access.authorizer.authenticates()
    }

    fn has_account(&self, name: &str) -> bool {
        self.gateways.member.accounts().get(name).is_some()
            || self.principal(&User::trusted(name, "")).is_ok()
    }

    fn could_send(&self, user: &User, target: &Target<'_>) -> bool {
        let key = format!("{FORMER_USER_ROWS}{}", user.name);
        let row = self
            .gateways
            .member
            .view
            .with_state(|state| state.rows(Gateway::Amqp).get(&key).cloned());
        let Some(row) = row else { return true };
        let mut former = self.former.lock();
        let account = match former.get(&user.name).filter(|it| it.0 == row) {
            Some((_, account)) => Arc::clone(account),
            None => {
                let Ok(account) = Account::decode(&row).map(Arc::new) else { return false };
                former.insert(user.name.clone(), (row, Arc::clone(&account)));
                account
            }
        };
        let (caller, authorizer) =
            (Caller::user(&user.name, &account), &self.gateways.access.authorizer);
        let principal = authorizer.principal(&caller, request::RELAY_CONNECTION, user.address.ip());
        principal.may_publish(target, "").is_ok()
    }

    fn former_users(&self) -> Vec<String> {
        self.gateways.member.view.with_state(|state| {
            let rows = state.rows(self.gateway).below(FORMER_USER_ROWS);
            rows.map(|(key, _)| key[FORMER_USER_ROWS.len()..].to_owned()).collect()
        })
    }

    fn may_replace(&self, name: &str, former: &str) -> bool {
        let accounts = self.gateways.member.accounts();
        let both = accounts.get(name).zip(accounts.get(former).filter(|it| it.is_enabled));
        both.is_some_and(|(new, former)| gateway_rules::have_same_rights(new, former))
    }

    fn accounts_version(&self) -> u64 {
        let (accounts, now_ms) = (self.gateways.member.accounts(), self.now_ms());
        let rotating = accounts.iter().filter(|(_, it)| it.previous_at(now_ms).is_some()).count();
        accounts.changes() << 32 | rotating as u64
    }

    fn check(&self, user: &User, right: Permission<'_>) -> Result<(), String> {
        if !self.has_accounts() || user.is_operator {
            return Ok(());
        }
        let checked = self.principal(user).and_then(|principal| match right {
            Permission::SignIn => Ok(()),
            Permission::Open(virtual_host) => principal.may_open(virtual_host),
            Permission::Send(target) => principal.may_publish(target, &user.client_id),
            Permission::Consume(target) => principal.may_subscribe(target, &user.client_id),
            Permission::Join(group) => principal.may_consume_as(group),
            Permission::Queue(virtual_host, name) => principal.may_use_queue(virtual_host, name),
            Permission::Read(message, resource) => principal.may_receive(
                (&message.topic, &message.properties),
                &user.client_id,
                resource,
            ),
        });
        checked.map_err(|denied| denied.remark)
    }

    fn note_sign_in(&self, id: ConnectionId, user: &User) {
        if self.has_accounts()
            && let Ok(mut caller) = self.caller(user)
        {
            caller.password.take_if(|_| user.password.is_none());
            let source = Source::Gateway(self.gateway, id);
            self.gateways.access.seen_users.note(&caller, Some((source, user.address)));
        }
    }

    fn note_denied(&self, user: &User, reason: &str) {
        let remark = reason.to_owned();
        let denied = Denied { code: response::NO_PERMISSION, remark, is_unknown: false };
        let attempt =
            Attempt { user: &user.name, from: user.address.ip(), request: self.gateway.name() };
        self.gateways.access.note_refusal(attempt, denied);
    }

    fn count_denied_message(&self) {
        self.gateways.member.stats.denied_messages.fetch_add(1, Ordering::Relaxed);
    }

    fn topic_position(&self, name: &str) -> Option<u64> {
        let view = &self.gateways.member.view;
        let topic = view
            .topic(name)
            .filter(|_| light_queue::has_light_queues(name) && !view.is_light_queue(name))?;
        Some(topic.created_position.0)
    }

    fn check_publish(
        &self,
        user: &User,
        target: &Target<'_>,
        body_bytes: usize,
    ) -> Result<(), Refusal> {
        let (gateways, topic) = (&self.gateways, target.topic);
        self.check(user, Permission::Send(target)).map_err(|reason| {
            self.note_denied(user, &reason);
            Refusal::Denied(reason)
        })?;
        self.check_topic(topic)?;
        let config = gateways.member.view.topic(topic).map(|known| Arc::clone(&known.config));
        let is_closed = config.as_ref().is_some_and(|it| !permission::is_writable(it.perm));
        let checked = check_body(&gateways.member.config, body_bytes).and_then(|()| {
            gateways.policy.admit(Origin::Producer, config.as_deref().map(Sent::to))
        });
        checked.map_err(|Failure { code, remark, .. }| match code {
            response::MESSAGE_ILLEGAL => Refusal::Invalid(remark),
            _ if is_closed => Refusal::Denied(remark),
            _ => Refusal::Busy(remark),
        })?;
        if gateways.access.quotas.are_limited() {
            gateways.access.quotas.charge(&quota_name(user), body_bytes, Instant::now());
        }
        Ok(())
    }

    fn is_throttled(&self, user: &User) -> bool {
        let quotas = &self.gateways.access.quotas;
        quotas.are_limited() && !quotas.has_room(&quota_name(user), Instant::now())
    }

    fn is_readable(&self) -> bool {
        Permissions::of(&self.gateways.member).closed_by(permission::READ, None).is_none()
    }

    fn is_disk_full(&self) -> bool {
        self.gateways.member.check_disk_space().is_err()
    }

    fn accepts_dead_letters(&self) -> bool {
        self.gateways.policy.admit(Origin::Redelivery, None).is_ok()
    }

    fn state_bytes(&self) -> (usize, usize) {
        let bytes = self.gateways.member.view.with_state(|state| state.rows(self.gateway).bytes());
        (bytes, self.gateways.member.settings().gateway_state_bytes_max)
    }

    fn check_group_state(&self) -> Result<(), String> {
        self.gateways.member.check_state_room("the object").map_err(|failure| failure.remark)
    }

    fn pools(&self) -> Arc<Pools> {
        Arc::clone(&self.pools)
    }

    fn end(&self, queue: u64) -> i64 {
        self.gateways
            .member
            .view
            .with_state(|state| state.light_queues().next_offset(&self.gateway.queue(queue)))
    }

    fn read(&self, queue: u64, from: i64, count: usize) -> Option<Batch> {
        let (name, limits) = (self.gateway.queue(queue), FetchLimits::of_pull(count, READ_BYTES));
        // The error can be dropped: the log reports and repairs its own corruption.
        let found = self.gateways.member.view.fetch_for_gateway(&name, from, limits).ok()?;
        if found.status == FetchStatus::NotYet {
            return None;
        }
        let (mut batch, mut bytes) =
            (Batch { messages: Vec::new(), next: found.next_begin_offset }, 0);
        for record in records(&found.records) {
            let record = record.ok()?;
            let offset = light_queue::offset_in(record.properties, &name)?;
            if bytes > READ_BYTES {
                // Decompression has pushed the batch over its size limit.
                batch.next = offset;
                break;
            }
            let is_plain = record.sys_flag & sysflag::COMPRESSED == 0;
            let body =
                if is_plain { found.records.slice_ref(record.body) } else { plain_body(&record) };
            bytes += body.len();
            let (topic, properties) =
                (record.topic.to_owned(), found.records.slice_ref(record.properties));
            batch.messages.push(StoredMessage {
                offset,
                position: record.physical_offset,
                topic,
                stored_ms: self.gateways.member.view.corrected_store_ms(&record),
                properties,
                body,
            });
        }
        Some(batch)
    }
}
