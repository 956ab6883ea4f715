// The official gRPC client for Go against a running cluster: `suite HOST:PORT` prints one line for each case.
//
// The client speaks TLS, as it does by default. It gets one address. With several, it names all of them as the host
// that it calls, and brokers refuse that.
package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	rocketmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

const (
	limit = 2 * time.Minute
	// The client waits 3 s longer for the answer to a receive.
	polling = 5 * time.Second
	// The shortest that servers grant.
	invisible       = 10 * time.Second
	delay           = 3 * time.Second
	messagesAtOnce  = 32
	messagesEachWay = 100
)

var (
	suffix     = strconv.FormatInt(time.Now().UnixMilli(), 10)
	topic      = "V5Go" + suffix
	fifoTopic  = topic + "Fifo"
	background = context.Background()
	// What clients sign with, if the cluster has accounts.
	keys = credentials.SessionCredentials{
		AccessKey: os.Getenv("RAFTMQ_ACCESS_KEY"), AccessSecret: os.Getenv("RAFTMQ_SECRET_KEY"),
	}
	producer rocketmq.Producer
	checked  consumed
)

// consumed has the attempts of each message, by its id, and the bodies in the order of their coming.
type consumed struct {
	lock     sync.Mutex
	attempts map[string][]int32
	bodies   []string
}

// add returns how often the message came before.
func (all *consumed) add(message *rocketmq.MessageView) int {
	all.lock.Lock()
	defer all.lock.Unlock()
	if all.attempts == nil {
		all.attempts = map[string][]int32{}
	}
	id := message.GetMessageId()
	before := len(all.attempts[id])
	all.attempts[id] = append(all.attempts[id], message.GetDeliveryAttempt())
	all.bodies = append(all.bodies, string(message.GetBody()))
	return before
}

func (all *consumed) of(id string) []int32 {
	all.lock.Lock()
	defer all.lock.Unlock()
	return slices.Clone(all.attempts[id])
}

func (all *consumed) order() []string {
	all.lock.Lock()
	defer all.lock.Unlock()
	return slices.Clone(all.bodies)
}

func main() {
	run()
	if failed > 0 {
		os.Exit(1)
	}
}

func run() {
	// An error outside the cases.
	defer func() {
		if problem := recover(); problem != nil {
			runCase("set-up", func() { panic(problem) })
		}
	}()
	say("LACKS failures-keep-the-order: the push consumer goes on with the next message before it repeats one")
	setUp()
	runCase("sends-and-receives", sendsAndReceives)
	runCase("messages-of-a-group-stay-in-order", messagesOfAGroupStayInOrder)
	runCase("delayed-messages-come-in-time", delayedMessagesComeInTime)
	runCase("transactions-have-their-outcome", transactionsHaveTheirOutcome)
	runCase("the-invisible-time-can-change", theInvisibleTimeCanChange)
	runCase("push-consumer-repeats-what-failed", pushConsumerRepeatsWhatFailed)
	runCase("push-consumer-keeps-the-order", pushConsumerKeepsTheOrder)
	if keys.AccessKey != "" {
		runCase("wrong-secret-is-refused", wrongSecretIsRefused)
	}
	runCase("sends-go-on-after-a-kill", sendsGoOnAfterAKill)
	runCase("the-producer-ends", func() { succeeded(producer.GracefulStop()) })
}

func setUp() {
	ask("CREATE-TOPIC " + topic + " 4 MIXED")
	ask("CREATE-TOPIC " + fifoTopic + " 4 FIFO")
	check := func(half *rocketmq.MessageView) rocketmq.TransactionResolution {
		checked.add(half)
		return rocketmq.COMMIT
	}
	made, problem := rocketmq.NewProducer(config(""), rocketmq.WithTopics(topic, fifoTopic),
		rocketmq.WithTransactionChecker(&rocketmq.TransactionChecker{Check: check}))
	succeeded(problem)
	succeeded(made.Start())
	producer = made
}

func config(group string) *rocketmq.Config {
	return &rocketmq.Config{Endpoint: os.Args[1], ConsumerGroup: group + suffix, Credentials: &keys}
}

func message(body string) *rocketmq.Message {
	return &rocketmq.Message{Topic: topic, Body: []byte(body)}
}

func ordered(body string, tag string) *rocketmq.Message {
	made := &rocketmq.Message{Topic: fifoTopic, Body: []byte(body)}
	made.SetTag(tag)
	made.SetMessageGroup("one customer")
	return made
}

func send(message *rocketmq.Message) string {
	receipts, problem := producer.Send(background, message)
	succeeded(problem)
	return receipts[0].MessageID
}

// startSimple starts a consumer of a new group. The topic is new too, so the group begins at its first message.
func startSimple(group string, of string) rocketmq.SimpleConsumer {
	wanted := map[string]*rocketmq.FilterExpression{of: rocketmq.SUB_ALL}
	consumer, problem := rocketmq.NewSimpleConsumer(config(group),
		rocketmq.WithSimpleAwaitDuration(polling), rocketmq.WithSimpleSubscriptionExpressions(wanted))
	succeeded(problem)
	succeeded(consumer.Start())
	return consumer
}

// receive returns no messages if none came in time, which this client reports as an error.
func receive(consumer rocketmq.SimpleConsumer) []*rocketmq.MessageView {
	received, problem := consumer.Receive(background, messagesAtOnce, invisible)
	if status, is := rocketmq.AsErrRpcStatus(problem); is && status.GetCode() == 40401 {
		return nil
	}
	succeeded(problem)
	return received
}

// receiveAll receives and acknowledges until all wanted ids came. It returns all messages in their order.
func receiveAll(consumer rocketmq.SimpleConsumer, wanted []string) []*rocketmq.MessageView {
	var all []*rocketmq.MessageView
	missing := map[string]bool{}
	for _, id := range wanted {
		missing[id] = true
	}
	for end := time.Now().Add(limit); len(missing) > 0; {
		check(time.Now().Before(end), "%d messages did not come", len(missing))
		for _, message := range receive(consumer) {
			succeeded(consumer.Ack(background, message))
			delete(missing, message.GetMessageId())
			all = append(all, message)
		}
	}
	return all
}

func ids(messages []*rocketmq.MessageView) []string {
	var all []string
	for _, message := range messages {
		all = append(all, message.GetMessageId())
	}
	return all
}

func startPush(group string, of string, tag string, listener func(*rocketmq.MessageView) bool) rocketmq.PushConsumer {
	consume := func(message *rocketmq.MessageView) rocketmq.ConsumerResult {
		if listener(message) {
			return rocketmq.SUCCESS
		}
		return rocketmq.FAILURE
	}
	wanted := map[string]*rocketmq.FilterExpression{of: rocketmq.NewFilterExpression(tag)}
	consumer, problem := rocketmq.NewPushConsumer(config(group), rocketmq.WithPushAwaitDuration(polling),
		rocketmq.WithPushSubscriptionExpressions(wanted),
		rocketmq.WithPushMessageListener(&rocketmq.FuncMessageListener{Consume: consume}))
	succeeded(problem)
	succeeded(consumer.Start())
	return consumer
}

func sendsAndReceives() {
	consumer := startSimple("Simple", topic)
	sent := map[string]string{}
	var all []string
	for number := range 40 {
		text := strconv.Itoa(number)
		made := message("body " + text)
		made.SetTag("TagA")
		made.SetKeys("key" + text)
		made.AddProperty("number", text)
		id := send(made)
		sent[id] = text
		all = append(all, id)
	}
	for _, message := range receiveAll(consumer, all) {
		number := sent[message.GetMessageId()]
		check(string(message.GetBody()) == "body "+number && *message.GetTag() == "TagA", "%v", message)
		check(slices.Equal(message.GetKeys(), []string{"key" + number}), "%v", message.GetKeys())
		check(message.GetProperties()["number"] == number, "%v", message.GetProperties())
		check(message.GetDeliveryAttempt() == 1, "attempt %d", message.GetDeliveryAttempt())
	}
	succeeded(consumer.GracefulStop())
}

func messagesOfAGroupStayInOrder() {
	consumer := startSimple("Fifo", fifoTopic)
	var sent []string
	for number := range 20 {
		sent = append(sent, send(ordered(strconv.Itoa(number), "Simple")))
	}
	received := ids(receiveAll(consumer, sent))
	check(slices.Equal(received, sent), "%v, not %v", received, sent)
	succeeded(consumer.GracefulStop())
}

func delayedMessagesComeInTime() {
	consumer := startSimple("Delay", topic)
	due := time.Now().Add(delay)
	made := message("delayed")
	made.SetDelayTimestamp(due)
	receiveAll(consumer, []string{send(made)})
	// This client sends whole seconds.
	late := time.Since(due.Truncate(time.Second))
	say("INFO delayed_late_ms=%d", late.Milliseconds())
	check(late >= 0, "it came %s early", -late)
	succeeded(consumer.GracefulStop())
}

func transactionsHaveTheirOutcome() {
	consumer := startSimple("Transactions", topic)
	half := func(body string) (rocketmq.Transaction, string) {
		transaction := producer.BeginTransaction()
		receipts, problem := producer.SendWithTransaction(background, message(body), transaction)
		succeeded(problem)
		return transaction, receipts[0].MessageID
	}
	committed, first := half("commit")
	rolledBack, unwanted := half("rollback")
	_, forgotten := half("forget")
	succeeded(committed.Commit())
	succeeded(rolledBack.RollBack())
	received := ids(receiveAll(consumer, []string{first, forgotten}))
	check(!slices.Contains(received, unwanted), "a message came that was rolled back")
	check(len(checked.of(forgotten)) > 0, "nobody asked about the forgotten one")
	check(len(checked.of(first))+len(checked.of(unwanted)) == 0, "asked about a transaction that had ended")
	succeeded(consumer.GracefulStop())
}

func theInvisibleTimeCanChange() {
	consumer := startSimple("Invisible", topic)
	sent := send(message("again"))
	var first *rocketmq.MessageView
	for end := time.Now().Add(limit); first == nil; {
		check(time.Now().Before(end), "the message did not come")
		for _, message := range receive(consumer) {
			if message.GetMessageId() == sent {
				first = message
			}
		}
	}
	longer := invisible + 5*time.Second
	began := time.Now()
	succeeded(consumer.ChangeInvisibleDuration(first, longer))
	again := receiveAll(consumer, []string{sent})
	took := time.Since(began)
	check(took >= longer, "it came again after %s", took)
	last := again[len(again)-1]
	check(last.GetDeliveryAttempt() == 2, "attempt %d", last.GetDeliveryAttempt())
	succeeded(consumer.GracefulStop())
}

func pushConsumerRepeatsWhatFailed() {
	var seen consumed
	consumer := startPush("Push", topic, "Fails", func(message *rocketmq.MessageView) bool {
		return seen.add(message) > 0
	})
	made := message("fails once")
	made.SetTag("Fails")
	sent := send(made)
	await(limit, "the second attempt", func() bool { return slices.Equal(seen.of(sent), []int32{1, 2}) })
	succeeded(consumer.GracefulStop())
}

func pushConsumerKeepsTheOrder() {
	ask(fmt.Sprintf("ADMIN updateSubGroup -c RaftCluster -g InOrder%s -o true", suffix))
	var seen consumed
	consumer := startPush("InOrder", fifoTopic, "InOrder", func(message *rocketmq.MessageView) bool {
		seen.add(message)
		return true
	})
	for number := range 8 {
		send(ordered(strconv.Itoa(number), "InOrder"))
	}
	await(limit, "all messages", func() bool { return len(seen.order()) >= 8 })
	order := strings.Join(seen.order(), "")
	check(order == "01234567", "%s", order)
	succeeded(consumer.GracefulStop())
}

func wrongSecretIsRefused() {
	stranger := config("")
	stranger.Credentials = &credentials.SessionCredentials{AccessKey: keys.AccessKey, AccessSecret: "wrong"}
	made, problem := rocketmq.NewProducer(stranger, rocketmq.WithTopics(topic))
	succeeded(problem)
	refusal := made.Start()
	check(refusal != nil, "accepted")
	say("INFO refusal=%s", strings.ReplaceAll(refusal.Error(), "\n", " "))
}

func sendsGoOnAfterAKill() {
	consumer := startSimple("Failover", topic)
	var acknowledged []string
	sendMany := func() {
		for range messagesEachWay {
			acknowledged = append(acknowledged, send(message("failover")))
		}
	}
	sendMany()
	ask("KILL-LEADER")
	began := time.Now()
	sendMany()
	say("INFO failover_sends_ms=%d", time.Since(began).Milliseconds())
	receiveAll(consumer, acknowledged)
	succeeded(consumer.GracefulStop())
}
