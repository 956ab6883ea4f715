// Passes calls to Client.java, which makes them with Apache's client. One Java process serves all clusters.

package main

import (
	"bufio"
	_ "embed"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

//go:embed Client.java
var clientSource []byte

// The verbs of Client.java.
const (
	findLeader   = "leader"
	createTopic  = "create"
	send         = "send"
	maxOffset    = "maxOffset"
	pull         = "pull"
	commitOffset = "commitOffset"
	queryOffset  = "queryOffset"
	begin        = "begin"
	commit       = "commit"
	rollback     = "rollback"
	lock         = "lock"
	unlock       = "unlock"
)

type request struct {
	verb    string
	numbers []int64
}

func ask(verb string, numbers ...int64) request {
	return request{verb, numbers}
}

type status string

const (
	answered status = "answered"
	// There was no connection, so the request has no effect.
	unsent status = "unsent"
	// An error or no answer in time. The request may take effect at any later time, or never.
	unknown status = "unknown"
)

type response struct {
	status  status
	numbers []int64
	reason  string
}

type client struct {
	mutex   sync.Mutex
	input   io.Writer
	lastID  int
	waiting map[string]chan response
}

// startClient starts the Java process. It ends with this program.
func startClient(jars, directory string) *client {
	source := filepath.Join(directory, "Client.java")
	must(os.WriteFile(source, clientSource, 0o644))
	// The load is light, so the optimising compiler would cost more than it saves.
	java := child("java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Duser.home="+directory,
		"-cp", filepath.Join(jars, "*"), source)
	java.Stderr = os.Stderr
	input, err := java.StdinPipe()
	must(err)
	output, err := java.StdoutPipe()
	must(err)
	must(java.Start())
	c := &client{input: input, waiting: map[string]chan response{}}
	go c.readResponses(output)
	return c
}

// call sends a request about a queue to the server at a port, and waits for the outcome.
func (c *client) call(port int, topic string, queueID int, r request) response {
	done := make(chan response, 1)
	c.mutex.Lock()
	c.lastID++
	id := strconv.Itoa(c.lastID)
	c.waiting[id] = done
	c.mutex.Unlock()
	var line strings.Builder
	fmt.Fprintf(&line, "%s %s %s %s %d", id, r.verb, address(port), topic, queueID)
	for _, number := range r.numbers {
		fmt.Fprintf(&line, " %d", number)
	}
	_, err := io.WriteString(c.input, line.String()+"\n")
	must(err)
	return <-done
}

func (c *client) readResponses(output io.Reader) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		id, rest, _ := strings.Cut(lines.Text(), " ")
		c.mutex.Lock()
		done, isAwaited := c.waiting[id]
		delete(c.waiting, id)
		c.mutex.Unlock()
		if isAwaited {
			done <- parseResponse(rest)
		} else {
			fmt.Fprintln(os.Stderr, "java:", lines.Text())
		}
	}
	must(fmt.Errorf("the Java client has ended"))
}

func parseResponse(line string) response {
	word, rest, _ := strings.Cut(line, " ")
	if status(word) != answered {
		return response{status: status(word), reason: rest}
	}
	parsed := response{status: answered}
	for field := range strings.FieldsSeq(rest) {
		number, err := strconv.ParseInt(field, 10, 64)
		must(err)
		parsed.numbers = append(parsed.numbers, number)
	}
	return parsed
}
