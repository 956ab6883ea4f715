// Relays the Raft connections from one member to another, so that they can be cut without firewall rules.

package main

import (
	"net"
	"sync"
)

type linkState int

const (
	linkUp linkState = iota
	// Connections stay open and nothing arrives, as when packets are lost. The bytes arrive when the link is up again.
	linkSilent
	// Connections are closed, and new ones are refused.
	linkRefusing
)

type relay struct {
	port, targetPort int

	mutex       sync.Mutex
	changed     *sync.Cond
	state       linkState
	listener    net.Listener
	connections map[net.Conn]bool
}

func startRelay(port, targetPort int) *relay {
	r := &relay{port: port, targetPort: targetPort, state: linkRefusing, connections: map[net.Conn]bool{}}
	r.changed = sync.NewCond(&r.mutex)
	r.set(linkUp)
	return r
}

func (r *relay) set(state linkState) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	switch {
	case state == linkRefusing && r.state != linkRefusing:
		r.listener.Close()
		for connection := range r.connections {
			connection.Close()
		}
	case state != linkRefusing && r.state == linkRefusing:
		listener, err := net.Listen("tcp", address(r.port))
		must(err)
		r.listener = listener
		go r.accept(listener)
	}
	r.state = state
	r.changed.Broadcast()
}

func (r *relay) accept(listener net.Listener) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", address(r.targetPort))
		if err != nil {
			near.Close()
			continue
		}
		go r.pass(near, far)
		go r.pass(far, near)
	}
}

// pass copies one direction of a connection. Its end closes both.
func (r *relay) pass(from, to net.Conn) {
	r.mutex.Lock()
	r.connections[from] = true
	r.mutex.Unlock()
	buffer := make([]byte, 16<<10)
	for r.awaitLink() {
		count, err := from.Read(buffer)
		if !r.awaitLink() || err != nil {
			break
		}
		if _, err := to.Write(buffer[:count]); err != nil {
			break
		}
	}
	from.Close()
	to.Close()
	r.mutex.Lock()
	delete(r.connections, from)
	r.mutex.Unlock()
}

// awaitLink waits while the link is silent, and says whether it is up.
func (r *relay) awaitLink() bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	for r.state == linkSilent {
		r.changed.Wait()
	}
	return r.state == linkUp
}
