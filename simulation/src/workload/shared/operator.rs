//! An operator's work on the first group: settings, retirement, and in the end the deletion of everything.

use std::sync::atomic::Ordering;
use std::time::Duration;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;
use raftmq_protocol::names::{is_system_group, is_system_topic};
use raftmq_state_machine::state::State;
use tokio::time::sleep;

use super::users::{USERS, about_user};
use super::{Clients, PAUSE, PULLERS, TOPICS};
use crate::cluster::DRAIN_MS;
use crate::features::Feature;
use crate::workload::operator::ask;

const CLOSED: &str = "a retired group refuses sends";

fn setting(line: String) -> RemotingCommand {
    RemotingCommand::request(request::UPDATE_BROKER_CONFIG).with_body(line)
}

fn request_mode(mode: &str) -> RemotingCommand {
    let body =
        format!(r#"{{"topic":"{}","consumerGroup":"{PULLERS}","mode":"{mode}"}}"#, TOPICS[0]);
    RemotingCommand::request(request::SET_MESSAGE_REQUEST_MODE).with_body(body)
}

fn heartbeat_with_filter(least: u32) -> RemotingCommand {
    let filter = format!(
        r#"{{"topic":"{}","subString":"size > {least}","expressionType":"SQL92"}}"#,
        TOPICS[0]
    );
    let group = format!(r#"{{"groupName":"selective","subscriptionDataSet":[{filter}]}}"#);
    let body = format!(r#"{{"clientID":"selective","consumerDataSet":[{group}]}}"#);
    RemotingCommand::request(request::HEART_BEAT).with_body(body)
}

impl Clients {
    pub(super) fn leaders_state<T>(&self, query: impl FnOnce(&State) -> T) -> Option<T> {
        Some(self.cluster.members[self.cluster.leader(0)?].live(0)?.view.with_state(query))
    }

    /// Lowers and raises limits, and changes a consumer group's mode and filter.
    pub(super) async fn change_settings(&self) {
        while self.goes_on(5_000).await {
            let keys =
                ["compactionLiveBytesMax", "compactionDeletionReservedMs", "exactlyOnceBytesMax"];
            let value = [0, 5_000, 1 << 30][self.below(3)];
            let change = match self.below(4) {
                0 => request_mode(["POP", "PULL"][self.below(2)]),
                1 => heartbeat_with_filter(value),
                _ => setting(format!("{}={value}", keys[self.below(keys.len())])),
            };
            if self.ask(&self.any_member(0), change, &[]).await.is_some() {
                self.cluster.work.did(Feature::GroupSettings);
            }
        }
    }

    /// Sets the limit of the state to zero for some seconds, in a third of the seeds.
    pub(super) async fn fill_state(&self) {
        const KEY: &str = "stateBytesMax";
        let is_full = |state: &State| state.settings().get(KEY).is_some_and(|it| it.value == "0");
        if !self.cluster.parameters.seed.is_multiple_of(3)
            || !self.goes_on(10_000).await
            || self.leaders_state(|_| ()).is_none()
        {
            return;
        }
        self.ask(&self.any_member(0), setting(format!("{KEY}=0")), &[]).await;
        // A delayed request or a restore may bring the limit back.
        loop {
            sleep(20 * PAUSE).await;
            if self.leaders_state(is_full) == Some(true) {
                self.retry_request(0, setting(format!("{KEY}={}", 1 << 30)), &[]).await;
            }
        }
    }

    /// Retires the group for some seconds.
    pub(super) async fn retire(&self) {
        let set = |is_retired: bool| {
            self.retry_request(
                0,
                RemotingCommand::request(request::SET_RETIRED).with_ext("retired", is_retired),
                &[],
            )
        };
        self.goes_on(10_000).await;
        set(true).await;
        self.cluster.trace.tell(format_args!("the first group is retired"));
        sleep(Duration::from_millis(2 * DRAIN_MS)).await;
        for number in 0..self.below(5) as u64 {
            let (member, send) = (self.any_member(0), self.sending("closed", number, &[]));
            if self.ask(&member, send, &[]).await.is_some()
                && !self.cluster.parameters.has_wrong_clocks()
            {
                self.cluster.findings.report(CLOSED, format!("{member} takes one"));
            }
            sleep(5 * PAUSE).await;
        }
        loop {
            set(false).await;
            self.cluster.trace.tell(format_args!("the first group takes sends again"));
            self.shared.is_retiring.store(false, Ordering::Relaxed);
            // A delayed retirement request may still arrive.
            while self.leaders_state(|state| state.retired_at_ms()).flatten().is_none() {
                sleep(PAUSE).await;
            }
        }
    }

    /// Runs an admin operation on the MQTT or AMQP state.
    pub(super) async fn operate(&self, json: String) {
        self.retry_request(
            0,
            RemotingCommand::request(request::UPDATE_GATEWAY).with_body(json),
            &[],
        )
        .await;
    }

    /// Deletes all sessions, queues, users, consumer groups and topics.
    pub async fn delete_all(&self) {
        self.if_on(Feature::Teams, self.delete_teams()).await;
        self.if_on(Feature::Mqtt, self.end_sessions()).await;
        self.if_on(Feature::Amqp, self.delete_queues()).await;
        let deletions = |state: &State| {
            let groups = state.groups().iter().map(|(group, _)| group);
            let groups = groups.chain(state.offsets().iter().map(|(group, ..)| group));
            let groups = groups.filter(|group| !is_system_group(group)).map(|group| {
                let delete = RemotingCommand::request(request::DELETE_SUBSCRIPTIONGROUP);
                delete.with_ext("groupName", &**group).with_ext("cleanOffset", true)
            });
            let topics = state.topics().iter().filter(|(topic, _)| !is_system_topic(topic));
            let light = state.light_queues().with_prefix("%LMQ%");
            let topics = topics.map(|(topic, _)| topic).chain(light).map(|topic| ask(topic, None));
            Vec::from_iter(groups.chain(topics))
        };
        let users = (0..USERS).map(|number| about_user(request::AUTH_DELETE_USER, number));
        for delete in self.leaders_state(deletions).into_iter().flatten().chain(users) {
            // Deleting an internal topic is rejected. The later state check detects any other leftovers.
            self.ask(&self.any_member(0), delete, &[]).await;
        }
    }
}
