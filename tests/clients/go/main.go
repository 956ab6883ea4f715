// The official Go client against a running cluster: `suite NAME_SERVERS` prints one line for each case.
// `suite NAME_SERVERS TOPIC` only sends and consumes. `suite NAME_SERVERS GROUP FROM TO` is a pipeline's stage.
package main

import (
	"os"

	"github.com/apache/rocketmq-client-go/v2/admin"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

func main() {
	rlog.SetLogLevel("warn")
	nameServers = primitive.NamesrvAddr{os.Args[1]}
	if len(os.Args) > 4 {
		stage(os.Args[2], os.Args[3], os.Args[4])
	}
	if len(os.Args) > 2 {
		steady(os.Args[2])
		return
	}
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
	operator, problem := admin.NewAdmin(admin.WithCredentials(credentials),
		admin.WithResolver(primitive.NewPassthroughResolver(nameServers)))
	succeeded(problem)
	m := &messaging{topic: "OfficialGo", admin: operator, sends: newProducer()}
	r := &retries{messaging: m, topic: "OfficialGoRetried"}
	r.start()
	m.run()
	(&kinds{messaging: m, topic: "OfficialGoKinds"}).run()
	r.run()
	if !credentials.IsEmpty() {
		runCase("wrong-secret-is-refused", m.sendWithWrongSecret)
	}
	(&failover{messaging: m, topic: "OfficialGoFailedOver"}).run()
}
