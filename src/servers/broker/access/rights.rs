//! Authorizes access to individual messages after a request has found them; see [`raftmq_access::principal`].

use std::sync::atomic::Ordering;

use bytes::Bytes;
use raftmq_access::principal::holds_copies;
use raftmq_access::{Principal, Reading};
use raftmq_protocol::record::records;

use super::AccessControl;
use crate::request::answer::Failure;
use crate::request::long_names::whole_topic;

impl AccessControl {
    /// Checks that a principal may read all of these stored messages.
    pub fn check_reads(
        &self,
        principal: &Principal,
        stored: &[u8],
        reading: Reading,
    ) -> Result<(), Failure> {
        if !principal.is_restricted() {
            return Ok(());
        }
        records(stored).map_while(Result::ok).try_for_each(|record| {
            let whole = |kept| whole_topic(&self.member.view, kept);
            let read = principal.may_read((record.topic, record.properties), reading, whole);
            read.inspect_err(|_| self.member.stats.denied.count(1, 0)).map_err(Failure::from)
        })
    }

    /// Returns the messages of a topic that its consumer may read. Those with a denied MQTT or AMQP name are skipped.
    ///
    /// Fails on a denied retry or dead letter: skipping it would lose it for the consumers that have permission.
    pub fn readable(
        &self,
        principal: &Principal,
        topic: &str,
        stored: Bytes,
    ) -> Result<Bytes, Failure> {
        if !principal.checks_each_message_of(topic) {
            return Ok(stored);
        }
        inject_bug!(StopsAtDeniedMessage => self.check_reads(principal, &stored, Reading::Consumes)?);
        let mut kept = Vec::new();
        for record in records(&stored).map_while(Result::ok) {
            let whole = |kept| whole_topic(&self.member.view, kept);
            match principal.may_read((record.topic, record.properties), Reading::Consumes, whole) {
                Ok(()) => kept.push(record.bytes),
                Err(denied) if holds_copies(record.topic) => {
                    self.member.stats.denied.count(1, 0);
                    return Err(denied.into());
                }
                Err(_) => _ = self.member.stats.denied_messages.fetch_add(1, Ordering::Relaxed),
            }
        }
        let kept_bytes: usize = kept.iter().map(|record| record.len()).sum();
        Ok(if kept_bytes == stored.len() { stored } else { kept.concat().into() })
    }
}
