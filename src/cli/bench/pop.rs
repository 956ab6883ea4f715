//! Pops and acknowledges all messages of a topic.
//!
//! A connection has as many pops in flight as it would have pulls: one for each of its queues. An acknowledgement does
//! not hold up the next pop.
//!
//! A message counts when its acknowledgement is answered.

use std::collections::{BTreeMap, HashMap};

use raftmq_protocol::body::{BatchAck, BatchAckBody};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::BenchError;
use super::consume::{PullOptions, Pulled, QueueRange, SILENCE_MAX};
use super::directory::Directory;
use super::frame::{Answer, ext_number, ext_text, remark, write_request};
use super::pipe::{Pipe, PipeError};

/// Brokers hand out at most this many messages at a time.
const MESSAGES_MAX: u32 = 32;
/// How long messages are invisible. It is far longer than it takes to acknowledge them.
const INVISIBLE_MS: i64 = 60_000;
/// Long polling timeout of a pop while other pops occupy all queues.
const POLL_MS: i64 = 1_000;

/// One broker's acknowledged message count across all connections, and its total message count.
pub(super) struct Progress {
    acked: watch::Sender<u64>,
    all: u64,
}

/// The progress at each address.
pub(super) type Progresses = BTreeMap<String, Progress>;

/// The progress before the first pop.
pub(super) fn progresses(ranges: &[QueueRange]) -> Progresses {
    let mut progresses = Progresses::new();
    for range in ranges {
        let new = || Progress { acked: watch::Sender::new(0), all: 0 };
        let progress = progresses.entry(range.address.clone()).or_insert_with(new);
        progress.all += u64::try_from(range.to - range.from).unwrap_or(0);
    }
    progresses
}

/// Pops from each of these queues' brokers in turn, until all messages are acknowledged across all connections.
pub(super) async fn pop_all(
    ranges: Vec<QueueRange>,
    options: &PullOptions,
    progresses: &Progresses,
) -> Result<Pulled, BenchError> {
    let mut pops_at = BTreeMap::<String, usize>::new();
    for range in ranges {
        *pops_at.entry(range.address).or_default() += 1;
    }
    let mut pulled = Pulled::default();
    for (address, pops) in pops_at {
        let Some(progress) = progresses.get(&address) else { continue };
        let pipe = Pipe::connect(&address).await?;
        let mut popper = Popper { pipe, options, pops, acks: HashMap::new(), next_ack: pops };
        // The wait cannot fail, because `progress` holds the sender.
        let mut acked = progress.acked.subscribe();
        let all_acked = acked.wait_for(|acked| *acked >= progress.all);
        let deadline = options.deadline;
        tokio::select! {
            biased;
            _ = all_acked => {}
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => break,
            failed = popper.run(&mut pulled, progress) => return failed.map(|()| pulled),
        }
    }
    Ok(pulled)
}

/// Deletes the group of a run with its offsets.
pub(super) async fn delete_group(directory: &Directory, group: &str) -> Result<(), BenchError> {
    for broker in directory.brokers().await? {
        let ext = format!(r#""groupName":"{group}","cleanOffset":"true""#);
        let mut pipe = Pipe::connect(&broker.address).await?;
        pipe.call_ok(request::DELETE_SUBSCRIPTIONGROUP, &ext, b"").await?;
    }
    Ok(())
}

/// One connection. The slots of its pops are below `pops`, and those of acknowledgements above.
struct Popper<'a> {
    pipe: Pipe,
    options: &'a PullOptions,
    pops: usize,
    /// The number of messages of each acknowledgement in flight.
    acks: HashMap<usize, u64>,
    next_ack: usize,
}

impl Popper<'_> {
    /// Pops until a request fails.
    async fn run(&mut self, pulled: &mut Pulled, progress: &Progress) -> Result<(), BenchError> {
        (0..self.pops).for_each(|slot| self.write_pop(slot));
        loop {
            let turned = timeout(SILENCE_MAX, self.pipe.turn(false)).await;
            turned.map_err(|_| PipeError::Silent(SILENCE_MAX))??;
            let mut acked = 0;
            while let Some(answer) = self.pipe.next_response()? {
                match self.acks.remove(&answer.slot) {
                    Some(messages) if answer.code == response::SUCCESS => acked += messages,
                    Some(_) => return Err(refused(&answer)),
                    None => {
                        pulled.pulls += 1;
                        pulled.bytes += answer.body.len() as u64;
                        self.take(&answer)?;
                    }
                }
            }
            if acked == 0 {
                continue;
            }
            pulled.messages += acked;
            if let Some(timeline) = &self.options.timeline
                && let Some(interval) = timeline.lock().at(Instant::now())
            {
                interval.by_broker[0] += acked;
            }
            progress.acked.send_modify(|all| *all += acked);
        }
    }

    /// Acknowledges the messages of a pop response and sends the next pop.
    fn take(&mut self, answer: &Answer) -> Result<(), BenchError> {
        match answer.code {
            response::SUCCESS => self.write_ack(answer)?,
            response::POLLING_TIMEOUT | response::POLLING_FULL | response::PULL_NOT_FOUND => {}
            _ => return Err(refused(answer)),
        }
        self.write_pop(answer.slot);
        Ok(())
    }

    fn write_pop(&mut self, slot: usize) {
        let PullOptions { group, topic, max_messages, .. } = self.options;
        let ext = format!(
            concat!(
                r#""consumerGroup":"{}","topic":"{}","queueId":"-1","maxMsgNums":"{}","#,
                r#""invisibleTime":"{}","pollTime":"{}","bornTime":"{}","initMode":"0","#,
                r#""expType":"TAG","exp":"*""#
            ),
            group,
            topic,
            max_messages.clamp(&1, &MESSAGES_MAX),
            INVISIBLE_MS,
            POLL_MS,
            raftmq_base::clock::now_ms(),
        );
        write_request(&mut self.pipe.out, request::POP_MESSAGE, slot, &ext, b"");
    }

    fn write_ack(&mut self, answer: &Answer) -> Result<(), BenchError> {
        let acks = acks(answer, self.options).ok_or_else(|| refused(answer))?;
        let messages = acks.iter().map(|(_, messages)| messages).sum();
        let acks = acks.into_iter().map(|(ack, _)| ack).collect();
        let body = BatchAckBody { broker_name: String::new(), acks }.encode();
        write_request(&mut self.pipe.out, request::BATCH_ACK_MESSAGE, self.next_ack, "", &body);
        self.acks.insert(self.next_ack, messages);
        self.next_ack += 1;
        Ok(())
    }
}

fn refused(answer: &Answer) -> BenchError {
    PipeError::Refused { code: answer.code, remark: remark(&answer.header) }.into()
}

/// The acknowledgements of all messages in the response to a pop, each with its number of messages.
fn acks(answer: &Answer, options: &PullOptions) -> Option<Vec<(BatchAck, u64)>> {
    let header = &answer.header;
    let pop_time_ms = ext_number(header, "popTime")?;
    let starts = ext_text(header, "startOffsetInfo")?.split(';');
    let queues = ext_text(header, "msgOffsetInfo")?.split(';');
    let ack = |(start, queue): (&str, &str)| {
        let start_offset = start.rsplit(' ').next()?.parse().ok()?;
        let [retry, queue_id, offsets] = queue.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let distance =
            |offset: &str| u32::try_from(offset.parse::<i64>().ok()? - start_offset).ok();
        let distances = offsets.split(',').map(distance).collect::<Option<Vec<u32>>>()?;
        let ack = BatchAck {
            consumer_group: options.group.clone(),
            topic: options.topic.clone(),
            retry: retry.to_owned(),
            start_offset,
            queue_id: queue_id.parse().ok()?,
            revive_queue_id: 0,
            pop_time_ms,
            invisible_ms: INVISIBLE_MS,
            bits: BatchAck::bits_of(&distances),
        };
        Some((ack, distances.len() as u64))
    };
    starts.zip(queues).map(ack).collect()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn batch_acks_cover_every_message_of_a_pop_response() {
        let header = concat!(
            r#"{"code":0,"extFields":{"popTime":"1700000000000","startOffsetInfo":"0 2 10;1 0 4","#,
            r#""msgOffsetInfo":"0 2 10,11,15;1 0 4"},"opaque":1000000000}"#
        );
        let header = Bytes::from_static(header.as_bytes());
        let answer = Answer { code: 0, slot: 0, header, body: Bytes::new() };
        let options = PullOptions {
            topic: "T".into(),
            group: "g".into(),
            subscription: "*".into(),
            max_messages: 32,
            deadline: None,
            timeline: None,
        };
        let acks = acks(&answer, &options).unwrap();
        let named = |(ack, messages): &(BatchAck, u64)| {
            let distances = ack.distances(32).unwrap();
            (ack.retry.clone(), ack.queue_id, ack.start_offset, distances, *messages)
        };
        let named: Vec<_> = acks.iter().map(named).collect();
        let expected = [("0".into(), 2, 10, vec![0, 1, 5], 3), ("1".into(), 0, 4, vec![0], 1)];
        assert_eq!(named, expected);
    }
}
