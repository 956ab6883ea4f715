//! The application's load: the command of `--load`, and the file of `--messages`. No fault hits their sends.
//!
//! Invariant: every line of the file is acknowledged before the check runs, in the file's order.

use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use raftmq_admin::everyday::queue_of_key;
use raftmq_client::{Client, ClientError, Message, Producer, ProducerOptions};
use raftmq_protocol::properties::KEYS;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Failure;
use super::application::Application;
use super::finding::Kind;
use super::journal::{self, Event, Protocol};
use super::run::Run;
use super::traffic::SharedTraffic;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// What feeds the application. Dropping it ends the load.
#[derive(Default)]
pub(super) struct Feed {
    /// The messages that are not being sent yet.
    pub messages: Vec<Message>,
    command: Option<Application>,
    sender: JoinSet<Result<(), ClientError>>,
    /// Tells the sender to send the rest without pauses.
    hurries: watch::Sender<bool>,
    /// The load has run out before the run stopped it.
    pub has_ended: bool,
}

async fn send_all(
    client: Client,
    messages: Vec<Message>,
    (interval, mut hurries): (Duration, watch::Receiver<bool>),
    traffic: SharedTraffic,
) -> Result<(), ClientError> {
    let producer = Producer::start(&client, ProducerOptions::new("raftmq_chaos_messages"))?;
    for message in messages {
        let keys = message.property(KEYS);
        let sent = loop {
            let sent = match keys {
                Some(key) => {
                    producer.send_selected(&message, |all| queue_of_key(key, all.len())).await
                }
                None => producer.send(&message).await,
            };
            match sent {
                Err(ClientError::Budget { .. } | ClientError::NoRoute(_)) => {
                    sleep(RETRY_PAUSE).await
                }
                sent => break sent?,
            }
        };
        let keys = keys.unwrap_or_default().split_whitespace().map(str::to_owned).collect();
        let sent = journal::Message::new(&message.topic, &sent.message_id, keys, &message.body);
        traffic.lock().record(Event::Acknowledged, Protocol::Remoting, "", &sent);
        // Either outcome ends the pause.
        let _ = timeout(interval, hurries.wait_for(|it| *it)).await;
    }
    Ok(())
}

impl Run<'_> {
    pub(super) fn start_load(&mut self) -> Result<(), Failure> {
        let phases = &self.arguments.phases;
        if let Some(command) = &phases.load {
            // Locked, so that the command's first connection is already known as the load's.
            let mut traffic = self.traffic.lock();
            let command = Application::shell(command, &self.environment, Stdio::inherit())?;
            traffic.load_group = self.feed.command.insert(command).group;
        }
        if phases.messages.is_some() {
            let (client, messages) =
                (self.cluster.client.clone(), std::mem::take(&mut self.feed.messages));
            let pace = (phases.message_interval(), self.feed.hurries.subscribe());
            self.feed.sender.spawn(send_all(client, messages, pace, self.traffic.clone()));
        }
        Ok(())
    }

    pub(super) fn supervise_load(&mut self) -> Result<(), Failure> {
        let was_running = self.feed.is_running();
        if let Some(command) = &mut self.feed.command
            && let Some(status) = command.child.try_wait()?
            && (!status.success() || !command.is_running())
        {
            self.feed.command = None;
            self.expect_success("--load", Some(status));
        }
        if let Some(sent) = self.feed.sender.try_join_next() {
            sent?.map_err(|error| format!("--messages: {error}"))?;
        }
        if was_running && !self.feed.is_running() && !*self.feed.hurries.borrow() {
            self.feed.has_ended = true;
            self.tell("the load has run out");
        }
        Ok(())
    }

    fn expect_success(&mut self, flag: &str, status: Option<ExitStatus>) {
        if !status.is_some_and(|it| it.success()) {
            let how =
                status.map_or("no end within --drain-timeout".to_owned(), |it| it.to_string());
            self.find(Kind::LoadFailed, format!("the command of {flag} has failed ({how})"));
        }
    }

    /// Stops the load at its source.
    pub(super) async fn stop_load(&mut self) -> Result<(), Failure> {
        let phases = &self.arguments.phases;
        self.tell("the load stops");
        self.feed.hurries.send_replace(true);
        if let Some(command) = self.feed.command.take() {
            self.beside(command.stop(phases.stop_timeout())).await?;
        }
        if let Some(command) = &phases.stop_load {
            let mut command = Application::shell(command, &self.environment, Stdio::inherit())?;
            let status = self.beside(timeout(phases.drain_timeout(), command.child.wait())).await?;
            self.expect_success("--stop-load", status.ok().transpose()?);
        }
        let deadline = self.now() + phases.drain_timeout();
        self.until(|run| !run.feed.is_running() || run.now() > deadline).await?;
        match self.feed.is_running() {
            true => Err(
                "--messages is not sent within --drain-timeout: raise that, or shorten the file"
                    .into(),
            ),
            false => Ok(()),
        }
    }
}

impl Feed {
    fn is_running(&self) -> bool {
        self.command.is_some() || !self.sender.is_empty()
    }
}
