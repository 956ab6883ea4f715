package main

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

const failsOneIn = 50

// stage is a consumer of tests/black-box/pipelines/stages.rs.
func stage(group, from, to string) {
	sends := newProducer()
	listen := func(call context.Context, inputs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		input := inputs[0]
		output := primitive.NewMessage(to, input.Body)
		output.WithProperty("RAFTMQ_OUTPUT_OF",
			fmt.Sprintf("%s:%s:%d:%s", group, input.Queue.BrokerName, input.CommitLogOffset, input.MsgId))
		for _, one := range []*primitive.Message{output, primitive.NewMessage(to+"Plain", input.Body)} {
			if sent, problem := sends.SendSync(call, one); problem != nil || sent.Status != primitive.SendOK {
				fmt.Println(sent, problem)
				return consumer.ConsumeRetryLater, nil
			}
		}
		if input.ReconsumeTimes == 0 && rand.IntN(failsOneIn) == 0 {
			return consumer.ConsumeRetryLater, nil
		}
		return consumer.ConsumeSuccess, nil
	}
	startConsumer(group, from, "*", listen)
	fmt.Println("STARTED")
	select {}
}
