//! The official gRPC client for Rust against a running cluster: `suite HOST:PORT`, a member that does not lead. One
//! line a case.
//!
//! This client has no push consumer and cannot change a message's invisible time. It repeats no send, and never opens a
//! stream again that broke, so it keeps its one address. All messages go to one topic of type MIXED.

#[allow(dead_code, reason = "the suite of the remoting client for Rust needs more of it")]
#[path = "../../../rust/src/cases.rs"]
mod cases;

use std::collections::HashMap;
use std::env::var;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::{Message, MessageBuilder, MessageView};
use rocketmq::model::transaction::{Transaction, TransactionResolution};
use rocketmq::{Producer, SimpleConsumer};

use cases::{Cases, Outcome, ask, check, equal, say};

const LIMIT: Duration = Duration::from_secs(120);
/// The shortest that servers grant.
const INVISIBLE: Duration = Duration::from_secs(10);
const POLLING: Duration = Duration::from_secs(6);
/// The client's own 3 s are few on a machine that runs many tests at once.
const REQUEST_LIMIT: Duration = Duration::from_secs(30);
const DELAY_SECONDS: i64 = 3;
const MESSAGES_EACH_SIDE: usize = 50;
/// Limitations found in this client's sources. The server causes none of them.
const LACKS: [(&str, &str); 3] = [
    ("push-consumer", "the client has none"),
    ("changes-the-invisible-time", "the client has no such call"),
    ("recalls", "the client has no such call"),
];

/// The ids of the messages about whose transactions the client was asked.
type Asked = Arc<Mutex<Vec<String>>>;

struct Suite {
    endpoints: String,
    topic: String,
    producer: Producer,
    asked: Asked,
    /// Acknowledges everything.
    consumer: SimpleConsumer,
    /// A consumer of another group. It acknowledges its message only the second time.
    forgetful: SimpleConsumer,
}

#[tokio::main]
async fn main() -> ExitCode {
    let mut cases = Cases::default();
    if let Err(problem) = run(&mut cases).await {
        // An error outside the cases.
        say(&format!("FAIL set-up {problem} {problem:?}"));
        return ExitCode::FAILURE;
    }
    if cases.failed() > 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

async fn run(cases: &mut Cases) -> Outcome {
    for (name, why) in LACKS {
        say(&format!("LACKS {name}: {why}"));
    }
    let suite = Suite::start().await?;
    let unacknowledged = suite.receive_without_acknowledging().await?;
    cases.run("sends-and-receives", suite.sends_and_receives()).await;
    cases.run("messages-of-a-group-stay-in-order", suite.messages_of_a_group_stay_in_order()).await;
    cases.run("delayed-messages-come-in-time", suite.delayed_messages_come_in_time()).await;
    cases.run("transactions-have-their-outcome", suite.transactions_have_their_outcome()).await;
    if has_accounts() {
        cases.run("wrong-secret-is-refused", suite.wrong_secret_is_refused()).await;
    }
    cases.run("sends-go-on-after-a-kill", suite.sends_go_on_after_a_kill()).await;
    cases.run("unacknowledged-messages-come-again", suite.comes_again(&unacknowledged)).await;
    cases.run("clients-close", suite.close()).await;
    Ok(())
}

fn has_accounts() -> bool {
    var("RAFTMQ_ACCESS_KEY").is_ok()
}

fn client(endpoints: &str) -> ClientOption {
    let mut option = ClientOption::default();
    option.set_access_url(endpoints);
    option.set_timeout(REQUEST_LIMIT);
    option.set_long_polling_timeout(POLLING);
    if let (Ok(name), Ok(secret)) = (var("RAFTMQ_ACCESS_KEY"), var("RAFTMQ_SECRET_KEY")) {
        option.set_access_key(name);
        option.set_secret_key(secret);
    }
    option
}

/// A consumer of a new group. The topic is new too, so the group begins at its first message.
async fn consumer(endpoints: &str, topic: &str, group: &str) -> Outcome<SimpleConsumer> {
    let mut option = SimpleConsumerOption::default();
    option.set_consumer_group(format!("{group}{topic}"));
    option.set_topics(vec![topic]);
    let mut consumer = SimpleConsumer::new(option, client(endpoints))?;
    consumer.start().await?;
    Ok(consumer)
}

async fn receive(consumer: &SimpleConsumer, topic: &str) -> Outcome<Vec<MessageView>> {
    let all = FilterExpression::new(FilterType::Tag, "*");
    Ok(consumer.receive_with(topic, &all, 32, INVISIBLE).await?)
}

/// Receives and acknowledges until all wanted ids came. Returns all messages in their order.
async fn receive_all(
    consumer: &SimpleConsumer,
    topic: &str,
    wanted: &[String],
) -> Outcome<Vec<MessageView>> {
    let mut received: Vec<MessageView> = Vec::new();
    let end = Instant::now() + LIMIT;
    while let Some(missing) =
        wanted.iter().find(|id| received.iter().all(|one| one.message_id() != *id))
    {
        check(Instant::now() < end, || format!("{missing} did not come"))?;
        for one in receive(consumer, topic).await? {
            consumer.ack(&one).await?;
            received.push(one);
        }
    }
    Ok(received)
}

fn body(message: &MessageView) -> String {
    String::from_utf8_lossy(message.body()).into_owned()
}

impl Suite {
    async fn start() -> Outcome<Suite> {
        let endpoints = std::env::args().nth(1).ok_or("usage: suite HOST:PORT")?;
        let topic = format!("V5Rust{}", SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis());
        ask(&format!("CREATE-TOPIC {topic} 4 MIXED"))?;
        let asked = Asked::default();
        let mut option = ProducerOption::default();
        option.set_topics(vec![topic.as_str()]);
        let noted = Arc::clone(&asked);
        let checker = move |_: String, half: MessageView| {
            noted.lock().unwrap().push(half.message_id().to_owned());
            TransactionResolution::COMMIT
        };
        let mut producer =
            Producer::new_transaction_producer(option, client(&endpoints), Box::new(checker))?;
        producer.start().await?;
        let (consumer, forgetful) = tokio::try_join!(
            consumer(&endpoints, &topic, "All"),
            consumer(&endpoints, &topic, "Forgetful"),
        )?;
        Ok(Suite { endpoints, topic, producer, asked, consumer, forgetful })
    }

    fn message(&self, body: &str) -> MessageBuilder {
        MessageBuilder::builder().set_topic(&self.topic).set_body(body.as_bytes().to_vec())
    }

    async fn send(&self, message: impl Message) -> Outcome<String> {
        Ok(self.producer.send(message).await?.message_id().to_owned())
    }

    async fn receive_all(&self, wanted: &[String]) -> Outcome<Vec<MessageView>> {
        receive_all(&self.consumer, &self.topic, wanted).await
    }

    async fn sends_and_receives(&self) -> Outcome {
        let mut sent = Vec::new();
        for number in 0..40 {
            let properties = HashMap::from([("number", number.to_string())]);
            let message = self.message(&format!("body {number}")).set_tag("TagA");
            let message = message.set_keys(vec![format!("key{number}")]).set_properties(properties);
            sent.push(self.send(message.build()?).await?);
        }
        let received = self.receive_all(&sent).await?;
        for message in received.iter().filter(|one| sent.iter().any(|id| id == one.message_id())) {
            let number = sent.iter().position(|id| id == message.message_id()).unwrap_or_default();
            equal(body(message), format!("body {number}"), "body")?;
            equal(message.tag(), Some("TagA"), "tag")?;
            equal(message.keys(), &[format!("key{number}")][..], "keys")?;
            equal(message.properties()["number"].clone(), number.to_string(), "property")?;
            equal(message.delivery_attempt(), 1, "attempt")?;
        }
        Ok(())
    }

    async fn messages_of_a_group_stay_in_order(&self) -> Outcome {
        let mut sent = Vec::new();
        for number in 0..20 {
            let message = self.message(&number.to_string()).set_message_group("one customer");
            sent.push(self.send(message.build()?).await?);
        }
        let received = self.receive_all(&sent).await?;
        let in_order = received.iter().filter(|one| one.message_group().is_some());
        let in_order: Vec<&str> = in_order.map(MessageView::message_id).collect();
        equal(in_order, sent.iter().map(String::as_str).collect(), "order")
    }

    async fn delayed_messages_come_in_time(&self) -> Outcome {
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        let due = i64::try_from(now.as_secs())? + DELAY_SECONDS;
        let delayed = self.message("delayed").set_delivery_timestamp(due).build()?;
        let sent = self.send(delayed).await?;
        self.receive_all(&[sent]).await?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        let late_ms = i64::try_from(now.as_millis())? - due * 1_000;
        say(&format!("INFO delayed_late_ms={late_ms}"));
        check(late_ms >= 0, || format!("it came {} ms early", -late_ms))
    }

    async fn transactions_have_their_outcome(&self) -> Outcome {
        let half = |body: &str| self.message(body).enable_transaction().build();
        let committed = self.producer.send_transaction_message(half("commit")?).await?;
        let rolled_back = self.producer.send_transaction_message(half("rollback")?).await?;
        let forgotten = self.producer.send_transaction_message(half("forget")?).await?;
        let wanted = [committed.message_id().to_owned(), forgotten.message_id().to_owned()];
        let unwanted = rolled_back.message_id().to_owned();
        committed.commit().await?;
        rolled_back.rollback().await?;
        let received = self.receive_all(&wanted).await?;
        check(received.iter().all(|one| one.message_id() != unwanted), || {
            "a message came that was rolled back".to_owned()
        })?;
        let asked = self.asked.lock().unwrap().clone();
        // A broker may ask again before it has the first answer.
        check(!asked.is_empty() && asked.iter().all(|id| *id == wanted[1]), || {
            format!("asked about {asked:?}, not {}", wanted[1])
        })
    }

    async fn wrong_secret_is_refused(&self) -> Outcome {
        let mut client = client(&self.endpoints);
        client.set_secret_key("wrong");
        let mut option = ProducerOption::default();
        option.set_topics(vec![self.topic.as_str()]);
        let refused = async {
            let mut producer = Producer::new(option, client)?;
            producer.start().await?;
            producer.send(self.message("x").build()?).await
        };
        match refused.await {
            Ok(receipt) => Err(format!("accepted: {}", receipt.message_id()).into()),
            Err(refusal) => {
                say(&format!("INFO refusal={}", refusal.to_string().replace('\n', " ")));
                Ok(())
            }
        }
    }

    async fn sends_go_on_after_a_kill(&self) -> Outcome {
        let mut acknowledged = self.send_many().await?;
        ask("KILL-LEADER")?;
        let began = Instant::now();
        acknowledged.extend(self.send_many().await?);
        say(&format!("INFO failover_sends_ms={}", began.elapsed().as_millis()));
        self.receive_all(&acknowledged).await.map(drop)
    }

    /// Sends until enough messages are acknowledged. This client does not repeat a send that failed.
    async fn send_many(&self) -> Outcome<Vec<String>> {
        let mut acknowledged = Vec::new();
        let end = Instant::now() + LIMIT;
        while acknowledged.len() < MESSAGES_EACH_SIDE {
            match self.send(self.message("failover").build()?).await {
                Ok(id) => acknowledged.push(id),
                Err(problem) => check(Instant::now() < end, || format!("{problem:?}"))?,
            }
        }
        Ok(acknowledged)
    }

    /// Receives a message whose invisible time begins now. Returns its id.
    async fn receive_without_acknowledging(&self) -> Outcome<String> {
        let sent = self.send(self.message("again").build()?).await?;
        let end = Instant::now() + LIMIT;
        loop {
            check(Instant::now() < end, || "the first message did not come".to_owned())?;
            let received = receive(&self.forgetful, &self.topic).await?;
            if received.iter().any(|one| one.message_id() == sent) {
                return Ok(sent);
            }
        }
    }

    async fn comes_again(&self, id: &str) -> Outcome {
        let received = receive_all(&self.forgetful, &self.topic, &[id.to_owned()]).await?;
        let again = received.iter().find(|one| one.message_id() == id);
        equal(again.map(MessageView::delivery_attempt), Some(2), "attempt")
    }

    async fn close(self) -> Outcome {
        self.consumer.shutdown().await?;
        self.forgetful.shutdown().await?;
        Ok(self.producer.shutdown().await?)
    }
}
