// The Go clients with all their defaults: client produce|consume NAME_SERVERS TOPIC.
//
// Prints the lines that flows.py reads. In one process the two would share a connection, and the
// producer's sends would tell the consumer of a fault.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

const sendPause = 200 * time.Millisecond

func main() {
	roles := map[string]func([]string, string) error{"produce": produce, "consume": consume}
	log.Fatal(roles[os.Args[1]](strings.Split(os.Args[2], ";"), os.Args[3]))
}

// credentials are empty unless the site has accounts, and the clients then sign nothing.
func credentials() primitive.Credentials {
	return primitive.Credentials{AccessKey: os.Getenv("CLIENT_USER"), SecretKey: os.Getenv("CLIENT_PASSWORD")}
}

// produce sends 0, 1, 2 and so on, each once, whatever becomes of it.
func produce(nameServers []string, topic string) error {
	client, err := rocketmq.NewProducer(producer.WithNameServer(nameServers), producer.WithCredentials(credentials()))
	if err != nil {
		return err
	}
	if err := client.Start(); err != nil {
		return err
	}
	for number := 0; ; number++ {
		message := primitive.NewMessage(topic, []byte(fmt.Sprintf("%-2000d", number)))
		result, err := client.SendSync(context.Background(), message)
		if err != nil || result.Status != primitive.SendOK {
			fmt.Println("failed", topic, time.Now().UnixMilli(), number, err)
		} else {
			fmt.Println("acknowledged", topic, time.Now().UnixMilli(), number)
		}
		time.Sleep(sendPause)
	}
}

func consume(nameServers []string, topic string) error {
	client, err := rocketmq.NewPushConsumer(
		consumer.WithNameServer(nameServers), consumer.WithGroupName(topic+"-consumer"),
		consumer.WithCredentials(credentials()))
	if err != nil {
		return err
	}
	report := func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, message := range messages {
			fmt.Println("delivered", topic, time.Now().UnixMilli(), strings.TrimSpace(string(message.Body)))
		}
		return consumer.ConsumeSuccess, nil
	}
	if err := client.Subscribe(topic, consumer.MessageSelector{}, report); err != nil {
		return err
	}
	if err := client.Start(); err != nil {
		return err
	}
	select {}
}
