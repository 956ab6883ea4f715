//! `raftmq produce`: sends the lines of standard input.
//!
//! The messages of a key go to one queue, and those without a key to the queues in turn. Both keep their order.

mod fields;
mod input;
mod window;

use std::io::{IsTerminal as _, Read as _};
use std::path::Path;
use std::time::Duration;

use clap::Args;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use raftmq_base::output;
use raftmq_client::{Admin, Message, Producer, ProducerOptions, SendFailure, SendResult};
use raftmq_protocol::properties::{KEYS, TAGS};
use raftmq_protocol::queue::MessageQueue;
use raftmq_protocol::reserved::{is_internal, is_reserved};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use self::input::{Splitter, Text};
use self::window::Window;
use crate::arguments::OutputFormat;
use crate::common::AdminError;

const READ_BYTES: usize = 256 << 10;
/// The largest file that [`read_messages`] holds in memory.
const FILE_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, Args, Default)]
pub struct ProduceArgs {
    /// The topic.
    topic: String,
    /// The input is objects, alone or in arrays, with body or bodyBase64, and optionally key, tag,
    /// properties and delay.
    #[arg(long)]
    json: bool,
    /// The key, or several separated by spaces. Messages with equal keys go to one queue.
    #[arg(short, long)]
    key: Option<String>,
    /// The tag.
    #[arg(long)]
    tag: Option<String>,
    /// A property. Can be repeated.
    #[arg(short, long = "property", value_name = "NAME=VALUE", value_parser = property)]
    properties: Vec<(String, String)>,
    /// Deliver after this time, such as 30s or 2h.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    delay: Option<Duration>,
    /// With json, one line for each message that is stored.
    #[arg(short, long, value_enum, default_value_t)]
    output: OutputFormat,
}

fn property(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').filter(|it| !it.0.is_empty());
    pair.map(|(name, value)| (name.to_owned(), value.to_owned())).ok_or("write NAME=VALUE")
}

/// The index of the queue that gets the messages of a key.
pub fn queue_of_key(key: &str, queue_count: usize) -> usize {
    raftmq_protocol::record::body_crc(key.as_bytes()) as usize % queue_count
}

/// Reads a file as `raftmq produce` reads its input, and with `--json` if its name says so.
///
/// # Errors
/// When the file cannot be read, has no message or an invalid one.
pub fn read_messages(path: &Path, topic: &str) -> Result<Vec<Message>, Box<dyn std::error::Error>> {
    let json = path.extension().is_some_and(|it| it == "json" || it == "jsonl" || it == "ndjson");
    let arguments = ProduceArgs { topic: topic.to_owned(), json, ..ProduceArgs::default() };
    let (mut bytes, mut splitter, mut messages) = (Vec::new(), Splitter::new(json), Vec::new());
    std::fs::File::options()
        .read(true)
        .open(path)?
        .take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(format!("it has more than {} MiB: shorten it", FILE_BYTES_MAX >> 20).into());
    }
    let mut input = &bytes[..];
    loop {
        let next = splitter
            .next(&mut input)
            .and_then(|it| it.map_or_else(|| splitter.end(), |it| Ok(Some(it))));
        match next.map_err(|problem| format!("line {}: {problem}", splitter.line()))? {
            Some(Text { line, bytes }) => {
                messages.push(
                    arguments
                        .message(bytes)
                        .map_err(|problem| format!("line {line}: {problem}"))?,
                );
            }
            None if messages.is_empty() => return Err("it has no message".into()),
            None => return Ok(messages),
        }
    }
}

/// Whether a message asks for nothing that a batch lacks or shares, such as a delay or a priority.
fn is_plain(message: &Message) -> bool {
    let is_special =
        |name: &str| name != KEYS && name != TAGS && (is_reserved(name) || is_internal(name));
    !message.property_names().any(is_special)
}

/// Why the input is not read any further.
enum End {
    Complete,
    /// The text on this line is no message.
    Invalid(u64, String),
    /// The message on this line has no route.
    Unrouted(u64, SendFailure),
}

struct Sender {
    arguments: ProduceArgs,
    producer: Producer,
    splitter: Splitter,
    window: Window,
    /// The queues for keys. They change only while the window is empty, so that no key overtakes itself.
    queues: Vec<MessageQueue>,
}

impl Sender {
    /// Takes messages from `input` while the window has room. An empty input is the end.
    async fn read(&mut self, input: &mut &[u8]) -> Result<(), End> {
        let is_end = input.is_empty();
        while self.window.has_room() {
            let next = if is_end { self.splitter.end() } else { self.splitter.next(input) };
            match next.map_err(|problem| End::Invalid(self.splitter.line(), problem.to_owned()))? {
                Some(text) => self.add(text).await?,
                None if is_end => return Err(End::Complete),
                None => break,
            }
        }
        Ok(())
    }

    async fn add(&mut self, Text { line, bytes }: Text) -> Result<(), End> {
        let text_bytes = bytes.len();
        let message =
            self.arguments.message(bytes).map_err(|problem| End::Invalid(line, problem))?;
        if self.window.is_empty() {
            self.queues.clear();
        }
        let key = message.property(KEYS);
        if key.is_some() && self.queues.is_empty() {
            let queues = self.producer.queues(&message.topic).await;
            self.queues = queues.map_err(|error| {
                End::Unrouted(line, SendFailure { error, may_be_stored: false })
            })?;
        }
        // Without a writable queue, the send says why.
        let lane =
            key.filter(|_| !self.queues.is_empty()).map(|key| queue_of_key(key, self.queues.len()));
        let is_plain = is_plain(&message);
        self.window.add((line, text_bytes), lane, message, is_plain);
        Ok(())
    }

    /// Reports the outcome, once nothing is in flight.
    fn finish(mut self, end: Option<End>) -> Result<(), AdminError> {
        let (next_line, problem, unrouted) = match end {
            Some(End::Complete) if self.window.failure.is_none() => {
                output::diagnostic(format_args!(
                    "sent {} to {}",
                    self.window.reported, self.arguments.topic
                ));
                return Ok(());
            }
            Some(End::Invalid(line, problem)) => (line, problem, None),
            Some(End::Unrouted(line, failure)) => (line, String::new(), Some(failure)),
            _ => (self.splitter.line(), String::new(), None),
        };
        let failure = self.window.failure.take().map(|it| it.1).or(unrouted);
        let (line, lists, receipts) = self.window.outcome(next_line);
        print(&receipts);
        lists.iter().for_each(|list| output::diagnostic(format_args!("produce: {list}")));
        let problem = failure.as_ref().map_or(problem, |SendFailure { error, may_be_stored }| {
            format!("{error}{}", if *may_be_stored { "; this line may be stored" } else { "" })
        });
        let what = format!("line {line}: {problem}; sent before it: {}", self.window.reported);
        Err(AdminError::Stopped { what, cause: failure.map(|it| it.error) })
    }
}

/// The rest of the input is sent even if nobody reads the receipts.
fn print(receipts: &[SendResult]) {
    let lines = receipts.iter().map(|it| format!("{}\n", crate::message::send::json(it)));
    let _ = output::answer(String::from_iter(lines));
}

pub async fn run(admin: &Admin, arguments: ProduceArgs) -> Result<(), AdminError> {
    let producer = Producer::start(admin.client(), ProducerOptions::new("raftmq_produce"))?;
    if std::io::stdin().is_terminal() {
        output::diagnostic("Each line is a message. End with Ctrl-D.");
    }
    let (splitter, window) =
        (Splitter::new(arguments.json), Window::new(arguments.output == OutputFormat::Json));
    let mut sender =
        Sender { arguments, producer: producer.clone(), splitter, window, queues: Vec::new() };
    let mut stdin = BufReader::with_capacity(READ_BYTES, tokio::io::stdin());
    let (mut in_flight, mut end) = (FuturesUnordered::new(), None);
    loop {
        for batch in sender.window.batches() {
            let (producer, queue) = (&producer, batch.lane.map(|it| sender.queues[it].clone()));
            in_flight
                .push(async move { (producer.send_some(&batch.messages, queue).await, batch) });
        }
        let reads = end.is_none() && sender.window.failure.is_none() && sender.window.has_room();
        tokio::select! {
            biased;
            Some((outcome, batch)) = in_flight.next() => {
                sender.window.settle(batch, outcome);
                print(&sender.window.take_receipts());
            }
            read = stdin.fill_buf(), if reads => match read {
                Ok(mut input) => {
                    let bytes = input.len();
                    end = sender.read(&mut input).await.err();
                    let used_bytes = bytes - input.len();
                    stdin.consume(used_bytes);
                }
                Err(error) => end = Some(End::Invalid(sender.splitter.line(), format!("standard input: {error}"))),
            },
            else => break,
        }
    }
    sender.finish(end)?;
    producer.shutdown().await;
    Ok(())
}
