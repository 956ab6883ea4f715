package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// steady keeps a producer and a consumer at work while the runner operates the cluster. It knows the
// commands `start` and `stop` of tests/support/steady_clients.rs.
func steady(topic string) {
	commands := bufio.NewScanner(os.Stdin)
	commands.Scan()
	got := newReceived()
	var waitMs atomic.Int64
	listen := func(call context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, one := range messages {
			if ms := time.Now().UnixMilli() - one.BornTimestamp; len(got.of(string(one.Body))) == 0 && ms > waitMs.Load() {
				waitMs.Store(ms)
			}
		}
		return got.keep(call, messages...)
	}
	startConsumer("orders-"+topic, topic, "*", listen)
	sends := newProducer()
	var stopped atomic.Bool
	go func() {
		commands.Scan()
		stopped.Store(true)
	}()
	var acknowledged []string
	var failures, pauseMs int64
	last := time.Now()
	for number := 0; !stopped.Load(); number++ {
		time.Sleep(20 * time.Millisecond)
		sent := message(topic, "steady", number)
		if _, problem := sends.SendSync(context.Background(), sent); problem != nil {
			failures++
			continue
		}
		if acknowledged = append(acknowledged, string(sent.Body)); len(acknowledged) == 20 {
			fmt.Println("DONE ")
		}
		if ms := time.Since(last).Milliseconds(); ms > pauseMs {
			pauseMs = ms
		}
		last = time.Now()
	}
	for end := time.Now().Add(2 * time.Minute); got.missing(acknowledged) > 0 && time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond)
	}
	twice, again := 0, 0
	for _, body := range acknowledged {
		places := map[int64]bool{}
		for _, one := range got.of(body) {
			places[one.CommitLogOffset] = true
		}
		again += len(got.of(body)) - len(places)
		if len(places) > 1 {
			twice++
		}
	}
	fmt.Printf("DONE acknowledged=%d failed=%d lost=%d stored_twice=%d delivered_again=%d", len(acknowledged),
		failures, got.missing(acknowledged), twice, again)
	fmt.Printf(" send_pause_ms=%d consume_wait_ms=%d\n", pauseMs, waitMs.Load())
}
