//! Pulls and counts all messages of a topic.
//!
//! Each queue has one pull in flight, and a connection pulls all its queues at once. Records are found by their length
//! field, so the count is that of whole messages and not of responses.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_cli_common::progress;
use raftmq_protocol::code::{request, response};
use serde::Serialize;
use tokio::time::{Instant, timeout};

use super::arguments::ConsumeArgs;
use super::directory::Directory;
use super::frame::{Answer, ext_number, remark, write_request};
use super::pipe::{Pipe, PipeError};
use super::pop::{self, pop_all};
use super::report::ReportData;
use super::timeline::Timeline;
use super::{BenchError, progress_line};

/// A broker that answers no pull for this long counts as dead.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Report of `bench consume`.
#[derive(Debug, Serialize)]
pub(super) struct ConsumeReport {
    topic: String,
    /// Whether the messages were popped and acknowledged.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pop: bool,
    connections: usize,
    queues: usize,
    messages: u64,
    record_bytes: u64,
    pulls: u64,
    seconds: f64,
    messages_per_second: f64,
    mib_per_second: f64,
}

impl std::fmt::Display for ConsumeReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(f, "topic        {} ({} queues)", self.topic, self.queues)?;
        match self.pop {
            true => writeln!(f, "popped       {} messages in {} pops", self.messages, self.pulls)?,
            false => {
                writeln!(f, "pulled       {} messages in {} pulls", self.messages, self.pulls)?
            }
        }
        writeln!(f, "time         {:.2} s over {} connections", self.seconds, self.connections)?;
        let (per_second, mib) = (self.messages_per_second, self.mib_per_second);
        write!(f, "throughput   {per_second:.0} msgs/s  {mib:.1} MiB/s")
    }
}

/// The part of a queue that is to be read.
#[derive(Debug, Clone)]
pub(super) struct QueueRange {
    pub address: String,
    pub queue_id: u32,
    pub from: i64,
    pub to: i64,
}

/// The counts of messages that were read.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Pulled {
    pub messages: u64,
    pub bytes: u64,
    pub pulls: u64,
}

#[derive(Clone)]
pub(super) struct PullOptions {
    pub topic: String,
    pub group: String,
    /// The tags of the messages to pull.
    pub subscription: String,
    pub max_messages: u32,
    pub deadline: Option<Instant>,
    /// The timeline that counts the messages.
    pub timeline: Option<Arc<Mutex<Timeline>>>,
}

/// Runs `bench consume`.
pub(super) async fn run(
    arguments: &ConsumeArgs,
) -> Result<(ConsumeReport, ReportData), BenchError> {
    let directory = Directory::new(&arguments.target)?;
    let ranges = queue_ranges(&directory).await?;
    let queues = ranges.len();
    let started = Instant::now();
    let span = arguments.duration.unwrap_or_default();
    let timeline = Timeline::new(started, span, vec![arguments.target.topic.clone()]);
    let timeline = Arc::new(Mutex::new(timeline));
    let options = PullOptions {
        topic: directory.topic().to_owned(),
        group: match arguments.pop {
            // Use a fresh group, because an existing one would not receive consumed messages again.
            true => format!("{}_{:x}", arguments.group, super::run_id()),
            false => arguments.group.clone(),
        },
        subscription: arguments.subscription.clone(),
        max_messages: arguments.max_messages,
        deadline: arguments.duration.map(|duration| started + duration),
        timeline: Some(timeline.clone()),
    };
    let connections = arguments.connections.clamp(1, queues.max(1));
    let progresses = arguments.pop.then(|| Arc::new(pop::progresses(&ranges)));
    let mut shares: Vec<Vec<QueueRange>> = vec![Vec::new(); connections];
    for (index, range) in ranges.into_iter().enumerate() {
        shares[index % connections].push(range);
    }
    let tasks: Vec<_> = shares
        .into_iter()
        .map(|share| {
            let (options, progresses) = (options.clone(), progresses.clone());
            tokio::spawn(async move {
                match progresses {
                    Some(progresses) => pop_all(share, &options, &progresses).await,
                    None => pull_all(share, &options, &mut |_| {}).await,
                }
            })
        })
        .collect();
    let all = async {
        let mut total = Pulled::default();
        for task in tasks {
            let pulled = task.await.map_err(|error| BenchError::Task(error.to_string()))??;
            total.messages += pulled.messages;
            total.bytes += pulled.bytes;
            total.pulls += pulled.pulls;
        }
        Ok::<_, BenchError>(total)
    };
    let counts = || timeline.lock().counts();
    let total = progress::during(all, progress_line(started, span, counts)).await?;
    let ended = Instant::now();
    let seconds = (ended - started).as_secs_f64();
    if arguments.pop {
        pop::delete_group(&directory, &options.group).await?;
    }
    timeline.lock().end_at(ended);
    let mut report_data = ReportData::of(&timeline.lock());
    report_data.title = format!("Catch-up read of {queues} queues");
    report_data.set("topic", &options.topic);
    report_data.set("connections", connections);
    report_data.set("messages asked for in one pull", options.max_messages);
    let report = ConsumeReport {
        topic: options.topic,
        pop: arguments.pop,
        connections,
        queues,
        messages: total.messages,
        record_bytes: total.bytes,
        pulls: total.pulls,
        seconds,
        messages_per_second: total.messages as f64 / seconds,
        mib_per_second: total.bytes as f64 / (1024.0 * 1024.0) / seconds,
    };
    Ok((report, report_data))
}

/// Returns the current offset range of every queue of the topic.
pub(super) async fn queue_ranges(directory: &Directory) -> Result<Vec<QueueRange>, BenchError> {
    let brokers = directory.brokers().await?;
    if brokers.is_empty() {
        return Err(BenchError::NoTopic(directory.topic().to_owned()));
    }
    let mut ranges = Vec::new();
    for broker in brokers {
        let mut pipe = Pipe::connect(&broker.address).await?;
        for queue_id in 0..broker.queues {
            let (from, to) = directory.offsets(&mut pipe, queue_id).await?;
            ranges.push(QueueRange { address: broker.address.clone(), queue_id, from, to });
        }
    }
    Ok(ranges)
}

/// Reads `ranges` to their ends, with one connection for each address, and passes every record to `visit`.
pub(super) async fn pull_all(
    ranges: Vec<QueueRange>,
    options: &PullOptions,
    visit: &mut (dyn FnMut(&[u8]) + Send),
) -> Result<Pulled, BenchError> {
    let mut by_address = std::collections::BTreeMap::<String, Vec<QueueRange>>::new();
    for range in ranges {
        by_address.entry(range.address.clone()).or_default().push(range);
    }
    let mut pulled = Pulled::default();
    for (address, mut queues) in by_address {
        let mut pipe = Pipe::connect(&address).await?;
        pull_connection(&mut pipe, &mut queues, options, &mut pulled, visit).await?;
    }
    Ok(pulled)
}

async fn pull_connection(
    pipe: &mut Pipe,
    queues: &mut [QueueRange],
    options: &PullOptions,
    pulled: &mut Pulled,
    visit: &mut (dyn FnMut(&[u8]) + Send),
) -> Result<(), BenchError> {
    let mut unfinished = 0usize;
    for (slot, queue) in queues.iter().enumerate() {
        if queue.from < queue.to {
            write_pull(pipe, slot, queue, options);
            unfinished += 1;
        }
    }
    while unfinished > 0 {
        let now = Instant::now();
        let left = options.deadline.map(|deadline| deadline.saturating_duration_since(now));
        let patience = left.map_or(SILENCE_MAX, |left| left.min(SILENCE_MAX));
        match timeout(patience, pipe.turn(false)).await {
            Ok(turned) => turned?,
            Err(_) if patience < SILENCE_MAX => return Ok(()),
            Err(_) => return Err(PipeError::Silent(SILENCE_MAX).into()),
        }
        if options.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(());
        }
        while let Some(answer) = pipe.next_response()? {
            let Some(queue) = queues.get_mut(answer.slot) else { continue };
            pulled.pulls += 1;
            let before = pulled.messages;
            take_answer(queue, &answer, pulled, visit)?;
            if let Some(timeline) = &options.timeline
                && let Some(interval) = timeline.lock().at(Instant::now())
            {
                interval.by_broker[0] += pulled.messages - before;
            }
            if queue.from >= queue.to {
                unfinished -= 1;
            } else {
                write_pull(pipe, answer.slot, queue, options);
            }
        }
    }
    Ok(())
}

fn write_pull(pipe: &mut Pipe, slot: usize, queue: &QueueRange, options: &PullOptions) {
    // Flag 4 sends the subscription with the request, so the broker needs no heartbeat.
    let ext = format!(
        concat!(
            r#""consumerGroup":"{}","topic":"{}","queueId":"{}","queueOffset":"{}","#,
            r#""maxMsgNums":"{}","sysFlag":"4","commitOffset":"0","suspendTimeoutMillis":"0","#,
            r#""subVersion":"0","subscription":{},"expressionType":"TAG""#
        ),
        options.group,
        options.topic,
        queue.queue_id,
        queue.from,
        options.max_messages,
        serde_json::Value::from(options.subscription.as_str())
    );
    write_request(&mut pipe.out, request::PULL_MESSAGE, slot, &ext, b"");
}

fn take_answer(
    queue: &mut QueueRange,
    answer: &Answer,
    pulled: &mut Pulled,
    visit: &mut (dyn FnMut(&[u8]) + Send),
) -> Result<(), BenchError> {
    let next = ext_number(&answer.header, "nextBeginOffset");
    match (answer.code, next) {
        (response::SUCCESS, Some(next)) => {
            pulled.bytes += answer.body.len() as u64;
            pulled.messages += walk_records(&answer.body, visit)?;
            if next <= queue.from {
                return Err(BenchError::NoProgress(queue.queue_id, queue.from));
            }
            queue.from = next;
        }
        (response::PULL_NOT_FOUND, _) => queue.to = queue.from,
        (response::PULL_RETRY_IMMEDIATELY | response::PULL_OFFSET_MOVED, Some(next))
            if next > queue.from =>
        {
            queue.from = next;
        }
        (response::PULL_RETRY_IMMEDIATELY, _) => {}
        (code, _) => {
            return Err(PipeError::Refused { code, remark: remark(&answer.header) }.into());
        }
    }
    Ok(())
}

/// Passes every record of a pull's response to `visit`. Returns the number of records.
fn walk_records(mut body: &[u8], visit: &mut (dyn FnMut(&[u8]) + Send)) -> Result<u64, BenchError> {
    let mut records = 0;
    while let Some(length) = body.first_chunk::<4>() {
        let length = u32::from_be_bytes(*length) as usize;
        if length < 8 || length > body.len() {
            return Err(BenchError::Record(length));
        }
        let (record, rest) = body.split_at(length);
        visit(record);
        records += 1;
        body = rest;
    }
    Ok(records)
}
