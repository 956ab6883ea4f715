// Linearizable records histories of Apache's Java client against real processes that are killed, frozen and cut off,
// and lets Porcupine check them. Start it with the script `run`.
package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	exitNotOk  = 1
	exitBroken = 2

	// How long Porcupine may search for one object.
	searchLimit = time.Minute
	// How often a history that is too thin is replaced.
	repeatsMax = 2
)

var (
	program      = flag.String("program", "raftmq", "the program to check")
	jars         = flag.String("jars", "", "the directory with Apache's client and its libraries")
	historyCount = flag.Int("histories", 6, "how many histories to record")
	clusterCount = flag.Int("clusters", 3, "how many clusters record at the same time")
	parent       = flag.String("directory", os.TempDir(), "where a run keeps its files; they stay if it fails")
	setsBack     = flag.Bool("set-back", false, "set all stores back in each history, which the check must find")
)

func main() {
	flag.Parse()
	if flag.NArg() > 0 || *jars == "" || *historyCount < 1 || *clusterCount < 1 {
		flag.Usage()
		os.Exit(exitBroken)
	}
	directory, err := os.MkdirTemp(*parent, "linearizable-")
	must(err)
	client := startClient(*jars, directory)
	numbers := make(chan int, *historyCount)
	for number := 1; number <= *historyCount; number++ {
		numbers <- number
	}
	close(numbers)
	totals := newTotals()
	var clusters sync.WaitGroup
	for index := range min(*clusterCount, *historyCount) {
		clusters.Go(func() {
			name := fmt.Sprintf("cluster%d", index)
			cluster := startCluster(*program, filepath.Join(directory, name), client)
			defer cluster.stop()
			for number := range numbers {
				history := record(cluster, number)
				verdict, pages := judge(history, searchLimit, directory)
				// On a busy machine a history may have too few answers to count.
				for again := 1; verdict == tooThin && again <= repeatsMax; again++ {
					fmt.Println(history.topic, "is too thin, and another one is recorded in its place")
					history = record(cluster, number+again**historyCount)
					verdict, pages = judge(history, searchLimit, directory)
				}
				totals.add(name, history, verdict, pages)
			}
		})
	}
	clusters.Wait()
	totals.print()
	if totals.verdicts[ok] != *historyCount {
		fmt.Println("pages, logs and stores are in", directory)
		os.Exit(exitNotOk)
	}
	must(os.RemoveAll(directory))
}

// record records a history on a topic of its own.
func record(c *cluster, number int) *history {
	topic := fmt.Sprintf("history%d", number)
	await(topic+" is created", func() bool {
		leader := c.members[c.awaitLeader(noMember)]
		return c.client.call(leader.port, topic, 0, ask(createTopic, topicQueues)).status == answered
	})
	script := disturb
	if *setsBack {
		script = setBack
	}
	load := &workload{history: newHistory(c, topic)}
	load.runDuring(func() { script(load.history, number) })
	load.readAll()
	return load.history
}

type totals struct {
	mutex    sync.Mutex
	verdicts map[verdict]int
	figures  map[string]int
}

func newTotals() *totals {
	return &totals{verdicts: map[verdict]int{}, figures: map[string]int{}}
}

// add also prints the history's line.
func (t *totals) add(clusterName string, h *history, v verdict, pages []string) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	fmt.Printf("%s on %s: %s, %d answers, %s\n",
		h.topic, clusterName, v, h.counts.answered, strings.Join(h.counts.faults, ", "))
	for _, page := range pages {
		fmt.Println("  see", page)
	}
	t.verdicts[v]++
	for k, count := range h.counts.answeredByKind {
		t.figures["answers: "+string(k)] += count
	}
	for _, name := range h.counts.faults {
		t.figures["faults: "+name]++
	}
	t.figures["calls to deposed leaders"] += h.counts.callsToDeposed
	t.figures["leader changes"] += h.counts.leaderChanges
	t.figures["writes with an unknown outcome"] += h.counts.unknownWrites
}

func (t *totals) print() {
	for _, name := range slices.Sorted(maps.Keys(t.figures)) {
		fmt.Printf("%8d  %s\n", t.figures[name], name)
	}
	fmt.Printf("histories: %d Ok, %d Illegal, %d Unknown, %d TooThin\n",
		t.verdicts[ok], t.verdicts[illegal], t.verdicts[undecided], t.verdicts[tooThin])
}
