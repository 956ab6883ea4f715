//! POP guarantees while the leader is killed every ten seconds and consumers join, leave and crash: each message is
//! consumed, and is not redelivered before its visibility timeout expires.
//!
//! The result is a table. CI kills twice; `RAFTMQ_KILLS=30 RAFTMQ_MESSAGES=10000` runs for five minutes.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::support::cluster::Cluster;
use crate::support::line::Line;
use crate::support::plan::{PRODUCERS, Plan};
use crate::support::pop::{POLLING_TIMEOUT, PopGroup, Popped};
use crate::support::wire::{SUCCESS, Wire};
use crate::support::{official, poll};
use raftmq_base::clock::now_ms;

const TOPIC: &str = "PoppedByMany";
const QUEUES: i32 = 4;
/// Number of messages in CI.
const MESSAGES: usize = 3_000;
const CONSUMERS: usize = 3;
const INVISIBLE_MS: i64 = 2_000;
/// The visibility timeout after a consumer extends it.
const LONGER_MS: i64 = 3_000;
const GROUP: PopGroup<'_> = PopGroup {
    group: "mortals",
    topic: TOPIC,
    invisible_ms: INVISIBLE_MS,
    poll_ms: 500,
    attempt_id: None,
};
/// Maximum number of messages per pop.
const BATCH: usize = 8;
/// Number of pops per consumer incarnation.
const POPS: usize = 15;
/// Downtime between a member's kill and its restart.
const DOWN: Duration = Duration::from_secs(3);
/// If nothing comes for this time, nothing is in flight any more.
const QUIET: Duration = Duration::from_millis(LONGER_MS.unsigned_abs() + 1_500);
/// A message not consumed this long after the last send counts as lost.
const LIMIT: Duration = Duration::from_secs(60);
/// How far the group's clock may be from that of the consumers.
const CLOCKS_MS: i64 = 100;

/// One delivery of a message to a consumer.
#[derive(Debug, Clone)]
struct Given {
    pop_time_ms: i64,
    /// End of the visibility timeout. No other consumer may get the message earlier.
    hidden_until_ms: i64,
    /// When the consumer sent the pop, and when it received this message.
    asked_ms: i64,
    had_ms: i64,
    /// When the consumer's ack was confirmed.
    acked_ms: Option<i64>,
}

/// Deliveries by message body. Bodies are unique.
type Ledger = BTreeMap<String, Vec<Given>>;

/// A consumer that repeatedly dies and restarts.
struct Mortal<'a> {
    plan: Plan,
    members: &'a [SocketAddr],
    ledger: &'a Mutex<Ledger>,
    /// Messages consumed but not yet acked. The acks are retried after a failed request.
    unsettled: Vec<Popped>,
    last_had: Instant,
}

impl Mortal<'_> {
    fn consume(&mut self, number: usize) {
        let end = self.plan.end();
        for life in number.. {
            // After any failed request, the next incarnation connects to the next member.
            let _ = self.live(self.members[life % self.members.len()], life / self.members.len());
            let is_quiet = self.last_had.max(end).elapsed() > QUIET && self.unsettled.is_empty();
            if is_quiet || end.elapsed() > LIMIT {
                return;
            }
        }
    }

    /// Consumes for a while. Then the connection closes, and what becomes of the last messages depends on `fate`.
    fn live(&mut self, member: SocketAddr, fate: usize) -> io::Result<()> {
        let mut wire = Wire::connect(member)?;
        for _ in 0..POPS {
            self.settle(&mut wire)?;
            self.unsettled = self.pop(&mut wire)?;
            if self.unsettled.is_empty() && self.last_had.max(self.plan.end()).elapsed() > QUIET {
                return Ok(());
            }
        }
        match fate % 4 {
            0 => self.settle(&mut wire)?,
            // The consumer dies with unacked messages.
            1 => self.unsettled.clear(),
            // The consumer dies after extending the visibility timeout of its unacked messages.
            2 => {
                for message in std::mem::take(&mut self.unsettled) {
                    if let Ok(longer) = GROUP.change(&mut wire, &message, LONGER_MS)? {
                        let hidden_until_ms = longer.pop_time_ms + LONGER_MS;
                        self.note(&message, |given| given.hidden_until_ms = hidden_until_ms);
                    }
                }
            }
            // The consumer dies with a pop in flight.
            _ => {
                self.settle(&mut wire)?;
                GROUP.request(&mut wire, -1, BATCH)?;
            }
        }
        Ok(())
    }

    fn pop(&mut self, wire: &mut Wire) -> io::Result<Vec<Popped>> {
        let asked_ms = now_ms();
        GROUP.request(wire, -1, BATCH)?;
        let answer = wire.receive()?;
        if ![SUCCESS, POLLING_TIMEOUT].contains(&answer.code) {
            return Err(io::Error::other(answer.remark));
        }
        let (popped, had_ms) = (GROUP.read(&answer), now_ms());
        let mut ledger = self.ledger.lock().unwrap();
        for Popped { body, pop_time_ms, .. } in &popped {
            self.last_had = Instant::now();
            ledger.entry(body.clone()).or_default().push(Given {
                pop_time_ms: *pop_time_ms,
                hidden_until_ms: pop_time_ms + INVISIBLE_MS,
                asked_ms,
                had_ms,
                acked_ms: None,
            });
        }
        Ok(popped)
    }

    /// Acknowledges everything: messages of one pop and queue together, others alone.
    fn settle(&mut self, wire: &mut Wire) -> io::Result<()> {
        while let Some(batch) = self.unsettled.chunk_by(Popped::is_of_the_same_pop).next_back() {
            let left = self.unsettled.len() - batch.len();
            let code = match batch {
                [message] => GROUP.ack(wire, message)?,
                _ => GROUP.ack_all(wire, batch)?,
            };
            if code != SUCCESS {
                return Err(io::Error::other(format!("an acknowledgement got code {code}")));
            }
            let acked_ms = Some(now_ms());
            batch.iter().for_each(|message| self.note(message, |given| given.acked_ms = acked_ms));
            self.unsettled.truncate(left);
        }
        Ok(())
    }

    fn note(&self, message: &Popped, change: impl FnOnce(&mut Given)) {
        let mut ledger = self.ledger.lock().unwrap();
        let given = ledger.get_mut(&message.body).unwrap();
        change(given.iter_mut().find(|given| given.pop_time_ms == message.pop_time_ms).unwrap());
    }
}

/// Sends one producer's share and returns the acknowledged bodies. After a send without an answer, the next message has
/// another body.
fn produce(producer: usize, members: &[SocketAddr], plan: Plan) -> Vec<String> {
    let mut line = Line::new(members.to_vec(), producer);
    let (mut acknowledged, mut sent) = (Vec::new(), 0);
    let share = plan.share(producer);
    while acknowledged.len() < share {
        poll::until_time(plan.time_of(acknowledged.len(), share));
        let body = format!("{producer}-{sent}");
        line.begin(TOPIC, sent % QUEUES, &[], &body);
        acknowledged.extend(line.answer().map(|_| body));
        sent += 1;
    }
    acknowledged
}

/// The test result, with the offending messages for each kind of violation.
#[derive(Debug, Default)]
struct Table {
    sent: usize,
    consumed: usize,
    again: usize,
    too_early: Vec<String>,
    though_acknowledged: Vec<String>,
    lost: Vec<String>,
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| sent | consumed | given again after the time | given again too early | given again though acknowledged \
             | lost |\n|---|---|---|---|---|---|"
        )?;
        let faults = [&self.too_early, &self.though_acknowledged, &self.lost].map(Vec::len);
        let [too_early, though_acknowledged, lost] = faults;
        write!(f, "| {} | {} | {} ", self.sent, self.consumed, self.again)?;
        write!(f, "| {too_early} | {though_acknowledged} | {lost} |")
    }
}

fn judge(sent: &[String], ledger: &Ledger) -> Table {
    let mut table = Table { sent: sent.len(), ..Table::default() };
    for body in sent {
        let given = ledger.get(body).map_or(&[][..], Vec::as_slice);
        // A late ack has no effect and the message is redelivered, so only the last delivery counts.
        match given.iter().max_by_key(|given| given.pop_time_ms) {
            Some(Given { acked_ms: Some(_), .. }) => table.consumed += 1,
            _ => table.lost.push(format!("{body}: {given:?}")),
        }
    }
    for (body, given) in ledger {
        let mut given = given.clone();
        given.sort_by_key(|given| given.pop_time_ms);
        for pair in given.windows(2) {
            let [first, again] = pair else { unreachable!("windows of two") };
            let is_early = again.pop_time_ms < first.hidden_until_ms
                || again.had_ms + CLOCKS_MS < first.asked_ms + INVISIBLE_MS;
            let in_time = |acked_ms| acked_ms + CLOCKS_MS < first.hidden_until_ms;
            if is_early {
                table.too_early.push(format!("{body}: {pair:?}"));
            } else if first.acked_ms.is_some_and(in_time) {
                table.though_acknowledged.push(format!("{body}: {pair:?}"));
            } else {
                table.again += 1;
            }
        }
    }
    table
}

#[test]
fn no_popped_message_is_lost_or_redelivered_early_across_failovers() {
    let mut cluster = Cluster::start();
    let (leader, _) = cluster.await_leader(None);
    let mut wire = cluster.connect(leader);
    wire.create_topic(TOPIC, QUEUES).unwrap();
    assert_eq!(GROUP.pop(&mut wire, 1), [], "from now on all members know POP");
    let members = [0, 1, 2].map(|member| cluster.address(member));
    let ledger = Mutex::new(Ledger::new());
    let plan = Plan::start(MESSAGES);
    let sent: Vec<String> = std::thread::scope(|scope| {
        for number in 0..CONSUMERS {
            let (unsettled, last_had) = (Vec::new(), Instant::now());
            let mut mortal =
                Mortal { plan, members: &members, ledger: &ledger, unsettled, last_had };
            scope.spawn(move || mortal.consume(number));
        }
        let producers: Vec<_> = (0..PRODUCERS)
            .map(|producer| scope.spawn(move || produce(producer, &members, plan)))
            .collect();
        for kill in 0..plan.kills {
            poll::until_time(plan.time_of_kill(kill));
            let (leader, _) = cluster.await_leader(None);
            cluster.kill(leader);
            cluster.await_leader(Some(leader));
            poll::until_time(plan.time_of_kill(kill) + DOWN);
            cluster.restart(leader);
        }
        producers.into_iter().flat_map(|producer| producer.join().unwrap()).collect()
    });
    let table = judge(&sent, &ledger.into_inner().unwrap());
    official::say(&table.to_string());
    let Table { too_early, though_acknowledged, lost, .. } = &table;
    for (fault, messages) in [
        ("given again too early", too_early),
        ("given again though acknowledged", though_acknowledged),
        ("lost", lost),
    ] {
        let named = &messages[..messages.len().min(5)];
        assert!(messages.is_empty(), "{} {fault}: {named:#?}", messages.len());
    }
    assert!(table.again > 0, "no consumer died with a message in its hands");
}

#[test]
fn the_pop_history_checker_detects_lost_messages_and_early_or_post_ack_redelivery() {
    let given = |pop_time_ms: i64, acked_ms| Given {
        pop_time_ms,
        hidden_until_ms: pop_time_ms + INVISIBLE_MS,
        asked_ms: pop_time_ms,
        had_ms: pop_time_ms,
        acked_ms,
    };
    let end_ms = 5_000 + INVISIBLE_MS;
    let cases = [
        (vec![given(5_000, Some(5_001))], [1, 0, 0, 0, 0]),
        (vec![given(end_ms, Some(end_ms)), given(5_000, None)], [1, 1, 0, 0, 0]),
        (vec![given(5_000, Some(end_ms)), given(end_ms, Some(end_ms))], [1, 1, 0, 0, 0]),
        (vec![given(5_000, None), given(end_ms - 1, Some(end_ms))], [1, 0, 1, 0, 0]),
        (vec![given(5_000, Some(5_001)), given(end_ms, Some(end_ms))], [1, 0, 0, 1, 0]),
        (vec![given(5_000, Some(end_ms)), given(end_ms, None)], [0, 1, 0, 0, 1]),
        (vec![], [0, 0, 0, 0, 1]),
    ];
    for (given, expected) in cases {
        let table = judge(&["m".to_owned()], &Ledger::from([("m".to_owned(), given.clone())]));
        let Table { consumed, again, too_early, though_acknowledged, lost, .. } = table;
        let found = [consumed, again, too_early.len(), though_acknowledged.len(), lost.len()];
        assert_eq!(found, expected, "{given:?}");
    }
}
