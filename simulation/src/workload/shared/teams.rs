//! Two teams share MQTT and AMQP. In each round the shop sets up a queue, routes and a session on the bank's messages,
//! and is then denied them. The bank also runs the other gateway clients, whose ledger shows that it stays served.
//!
//! Invariant: each round has its own names, and rules are only added, so a request that arrives late changes nothing.

use raftmq_model::amqp::{self, DURABLE, Event};
use raftmq_model::mqtt::{self, Packet, Publish};
use raftmq_net::remoting::{ClientOptions, RemotingClient, RemotingCommand, signature};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::credentials::Credentials;
use raftmq_protocol::gateway::Target;
use raftmq_protocol::record::records;

use super::amqp::{CONSUME_OK, SELECT_OK, call};
use super::link::Link;
use super::mqtt::connect;
use super::{Clients, PULLERS, REQUEST_TIMEOUT, TOPICS};
use crate::clients::{SECRET, USER};
use crate::cluster::client_address;
use crate::features::Feature;
use crate::workload::{message, operator};

const DENIED: &str = "no delivery passes the current rules";
const ALLOWED: &str = "a team is served as far as its rules allow";
const TRACED: &str = "a message whose only route is denied is not confirmed";

const BANK: &str = "bank";
const SHOP: &str = "shop";
/// The topic of the bank's devices.
const CARS: &str = "cars";
const ROUNDS: usize = 3;
const REFUSED: Event = Event::Closed(403);
const GET_EMPTY: Event = Event::Other(60, 72);
/// The number of what the bank publishes after the shop was denied.
const SALARY: u64 = 1;
/// The number of what the shop publishes after it was denied.
const FORGED: u64 = 2;
/// The number of any other message.
const PLAIN: u64 = 0;

/// The exchanges and queues of one round.
struct Names {
    /// The bank's exchange.
    pay: String,
    /// The bank's queue, whose name a topic takes.
    orders: String,
    /// The shop's queue, which is bound to `pay`.
    copies: String,
    /// The shop's exchange and queue that forward to `pay`.
    detour: String,
}

impl Names {
    fn of(round: usize) -> Names {
        let [pay, orders, copies, detour] =
            ["pay", "bank-orders", "shop-copies", "shop-detour"].map(|it| format!("{it}-{round}"));
        Names { pay, orders, copies, detour }
    }
}

/// Publishes on a channel with confirms, and returns the answer.
async fn publish(
    link: &mut Link<Event>,
    (exchange, key): (&str, &str),
    body: &[u8],
) -> Option<Event> {
    call(link, &[amqp::select_confirms(), amqp::publish(exchange, key, body)], SELECT_OK).await?;
    match link.next().await? {
        Event::Returned => link.next().await,
        answer => Some(answer),
    }
}

async fn get(link: &mut Link<Event>, queue: &str) -> Option<Event> {
    link.send(&amqp::get(queue)).await?;
    link.next().await
}

impl Clients {
    /// The user of the gateway clients on the shared topics.
    pub(super) fn gateway_user(&self) -> &'static str {
        if self.has(Feature::Teams) { BANK } else { USER }
    }

    pub(super) async fn create_teams(&self) {
        let of_bank = format!("Topic:amqp:/:* Topic:{CARS}/# Topic:{}", TOPICS.join(" Topic:"));
        let of_shop = format!(
            "Topic:amqp:/:exchange:* Topic:amqp:/:queue:shop* Topic:{CARS} Group:{PULLERS}"
        );
        for (user, resources) in [(BANK, of_bank), (SHOP, of_shop)] {
            let create =
                RemotingCommand::request(request::AUTH_CREATE_USER).with_ext("username", user);
            self.retry_request(0, create.with_body(format!(r#"{{"password":"{SECRET}"}}"#)), &[])
                .await;
            self.add_rules(user, "Allow", &resources).await;
        }
    }

    async fn add_rules(&self, user: &str, decision: &str, resources: &str) {
        let entry = |it| {
            format!(r#"{{"resource":"{it}","actions":["Pub","Sub"],"decision":"{decision}"}}"#)
        };
        let entries = Vec::from_iter(resources.split(' ').map(entry)).join(",");
        let acl = format!(r#"{{"subject":"User:{user}","policies":[{{"entries":[{entries}]}}]}}"#);
        self.retry_request(
            0,
            RemotingCommand::request(request::AUTH_CREATE_ACL).with_body(acl),
            &[],
        )
        .await;
    }

    pub(super) async fn change_rules(&self) {
        for round in 0..ROUNDS {
            tokio::join!(
                biased;
                self.if_on(Feature::Amqp, self.deny_exchange(Names::of(round))),
                self.if_on(Feature::Mqtt, self.deny_filter(round)),
            );
            self.cluster.work.did(Feature::Teams);
            if !self.goes_on(5_000).await {
                return;
            }
        }
    }

    fn expect(&self, holds: bool, check: &'static str, what: &str) {
        if !holds {
            self.cluster.findings.report(check, what.to_owned());
        }
    }

    async fn declare_as(&self, user: &str, frames: &[Vec<u8>]) {
        let frames = [frames.concat(), amqp::select_confirms()];
        self.as_application(user, async |link| call(link, &frames, SELECT_OK).await).await;
    }

    async fn publish_as_bank(&self, target: (&str, &str), body: &[u8]) {
        self.as_application(BANK, async |link| {
            let answer = publish(link, target, body).await?;
            self.expect(
                answer != REFUSED,
                ALLOWED,
                &format!("the bank cannot publish to {target:?}"),
            );
            (answer == Event::Confirm(1, true)).then_some(())
        })
        .await;
    }

    async fn deny_exchange(&self, Names { pay, orders, copies, detour }: Names) {
        self.declare_as(
            BANK,
            &[amqp::declare_exchange(&pay, "fanout"), amqp::declare_queue(&orders, DURABLE, &[])],
        )
        .await;
        let of_shop = [
            amqp::declare_queue(&copies, DURABLE, &[]),
            amqp::bind(&copies, &pay, ""),
            amqp::declare_exchange(&detour, "fanout"),
            amqp::bind_exchange(&pay, &detour, ""),
            amqp::declare_queue(
                &detour,
                DURABLE,
                &[("x-dead-letter-exchange", &pay), ("x-message-ttl", "0")],
            ),
        ];
        self.declare_as(SHOP, &of_shop).await;
        self.as_application(SHOP, async |link| self.request_reply(link, (&pay, &copies)).await)
            .await;
        self.retry_request(0, operator::ask(&orders, Some(1)), &[]).await;
        self.publish_as_bank(("", &orders), &self.body(PLAIN)).await;
        self.add_rules(SHOP, "Deny", &format!("Topic:amqp:/:exchange:{pay}")).await;
        self.as_application(SHOP, async |link| {
            let answer = publish(link, (&detour, ""), &self.body(FORGED)).await?;
            self.expect(answer != Event::Confirm(1, true), TRACED, &detour);
            publish(link, ("", &detour), &self.body(FORGED)).await.map(drop)
        })
        .await;
        // A dead connection may hold a message. If a denial discarded them, this would never end.
        let mut has_stayed = false;
        while !has_stayed {
            self.publish_as_bank((&pay, ""), &self.body(SALARY)).await;
            self.as_application(SHOP, async |link| {
                let answer = get(link, &copies).await?;
                self.expect(
                    !matches!(answer, Event::Delivery(_)),
                    DENIED,
                    &format!("the shop reads {pay}"),
                );
                [REFUSED, GET_EMPTY].contains(&answer).then_some(())
            })
            .await;
            self.as_application(BANK, async |link| {
                while let Event::Delivery(delivery) = get(link, &copies).await? {
                    self.expect(
                        delivery.body != self.body(FORGED),
                        DENIED,
                        &format!("the shop writes to {pay}"),
                    );
                    has_stayed |= delivery.body == self.body(SALARY);
                    link.send(&amqp::ack(delivery.tag)).await?;
                }
                Some(())
            })
            .await;
        }
    }

    /// The shop asks for a direct reply, and the bank sends it.
    async fn request_reply(
        &self,
        link: &mut Link<Event>,
        (exchange, queue): (&str, &str),
    ) -> Option<()> {
        let (consume, header) = amqp::direct_reply_to();
        call(
            link,
            &[consume, amqp::publish_with(exchange, "", &header, &self.body(PLAIN))],
            CONSUME_OK,
        )
        .await?;
        let mut reply_to = None;
        while let Event::Delivery(request) = get(link, queue).await? {
            reply_to = String::from_utf8(request.header.get(3..)?.to_vec()).ok();
            link.send(&amqp::ack(request.tag)).await?;
        }
        self.publish_as_bank(("", &reply_to?), &self.body(PLAIN)).await;
        let answer = link.next().await?;
        self.expect(answer != REFUSED, ALLOWED, "the shop is denied its reply");
        matches!(answer, Event::Delivery(_)).then_some(())
    }

    async fn deny_filter(&self, round: usize) {
        self.retry_request(0, operator::ask(CARS, Some(1)), &[]).await;
        self.as_device(connect(SHOP, SHOP), async |link| {
            link.send(&mqtt::subscribe(&format!("{CARS}/#"), 0)).await?;
            while link.next().await? != Packet::Subscribed(0) {}
            Some(())
        })
        .await;
        let [position, fuel] = ["position", "fuel"].map(|it| format!("{CARS}/{round}/{it}"));
        self.add_rules(SHOP, "Deny", &format!("Topic:{position}")).await;
        let mut is_served = false;
        while !is_served {
            self.as_device(connect(BANK, BANK), async |link| {
                for (topic, body) in [(&position, &self.body(SALARY)), (&fuel, &self.body(PLAIN))] {
                    link.send(&Publish::new(topic, body, 1).encode()).await?;
                    (link.next().await? == Packet::Ack(mqtt::PUBACK, 1, 0)).then_some(())?;
                }
                Some(())
            })
            .await;
            self.as_device(connect(SHOP, SHOP), async |link| {
                while !is_served && let Some(Packet::Publish(message)) = link.next().await {
                    self.expect(message.payload != self.body(SALARY), DENIED, &message.topic);
                    is_served = message.topic == fuel;
                }
                Some(())
            })
            .await;
        }
        self.pull_as_shop().await;
    }

    async fn pull_as_shop(&self) {
        let mut pull = message::pull(PULLERS, CARS, 0, 0);
        signature::sign(&mut pull, &Credentials::new(SHOP, SECRET));
        let client = RemotingClient::new(ClientOptions::default(), None);
        let member = self.below(self.cluster.members.len());
        let before = self.applied_rules_of_shop(member);
        let Ok(answer) = client.invoke(&client_address(0, member), pull, REQUEST_TIMEOUT).await
        else {
            return;
        };
        let after = self.applied_rules_of_shop(member);
        let is_stopped = answer.code == response::NO_PERMISSION
            && answer.remark.is_some_and(|it| it.contains("position"));
        self.expect(!is_stopped, ALLOWED, "a pull stops at a denied message");
        for record in records(&answer.body).map_while(Result::ok) {
            let topic = Target::of_message(record.topic, record.properties).mqtt_topic;
            let topic = topic.as_deref().unwrap_or(record.topic);
            // A pull is authorized on arrival. While it waits, a lagging member may apply a denial and later messages.
            let is_denied_meanwhile = before.as_ref().is_some_and(|rules| !rules.contains(topic))
                && after.as_ref().is_none_or(|rules| rules.contains(topic));
            self.expect(
                record.body != self.body(SALARY) || is_denied_meanwhile,
                DENIED,
                &format!("the shop pulls {topic} at n{member}"),
            );
        }
    }

    /// Returns the shop's rules as JSON, as far as a member has applied them. Returns `None` if the member is down.
    fn applied_rules_of_shop(&self, member: usize) -> Option<String> {
        let view = self.cluster.members[member].live(0)?.view;
        let account = view.with_state(|state| state.accounts().get(SHOP).cloned());
        Some(account.map(|it| it.describe(SHOP)).unwrap_or_default())
    }

    pub(super) async fn delete_teams(&self) {
        for Names { pay, orders, copies, detour } in
            (0..ROUNDS).filter(|_| self.has(Feature::Amqp)).map(Names::of)
        {
            self.operate(format!(r#"{{"purgeQueue":{{"vhost":"/","name":"{detour}"}}}}"#)).await;
            let queues = [&*orders, &copies, &detour].map(amqp::delete_queue).concat();
            self.declare_as(
                USER,
                &[queues, amqp::delete_exchange(&pay), amqp::delete_exchange(&detour)],
            )
            .await;
        }
        for team in [BANK, SHOP] {
            self.if_on(Feature::Mqtt, self.operate(format!(r#"{{"deleteSession":"{team}"}}"#)))
                .await;
            self.retry_request(
                0,
                RemotingCommand::request(request::AUTH_DELETE_USER).with_ext("username", team),
                &[],
            )
            .await;
        }
    }
}
