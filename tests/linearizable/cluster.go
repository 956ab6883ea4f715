// A name server and a group of three members, as real processes. Members reach each other's Raft ports through relays.

package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

const (
	memberCount = 3
	noMember    = -1
)

// Elections and flushing have their defaults. No producer answers checks, so none is due during a run. The limits of
// the disk are above the use of any machine's.
const brokerSettings = `brokerName=Linearizable
dLegerGroup=Linearizable
brokerIP1=127.0.0.1
bindAddress=127.0.0.1
vipChannelEnable=false
grpcServerPort=0
mappedFileSizeCommitLog=16777216
transactionTimeOut=86400000
diskMaxUsedSpaceRatio=95
diskSpaceCleanForciblyRatio=95
diskSpaceWarningLevelRatio=99
`

// server is a process with its files: PATH.conf, PATH.log and the directory PATH.
type server struct {
	program, role, path string
	port                int
	process             *exec.Cmd
}

func (s *server) configure(settings string) {
	must(os.WriteFile(s.path+".conf", []byte(fmt.Sprintf("listenPort=%d\n%s", s.port, settings)), 0o644))
}

func (s *server) start() {
	log, err := os.OpenFile(s.path+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	must(err)
	defer log.Close()
	s.process = child(s.program, s.role, "-c", s.path+".conf")
	s.process.Stdout, s.process.Stderr = log, log
	must(s.process.Start())
}

func (s *server) signal(signal syscall.Signal) {
	must(s.process.Process.Signal(signal))
}

// kill also notices a server that has ended by itself.
func (s *server) kill() {
	s.signal(syscall.SIGKILL)
	ended := s.process.Wait()
	if s.process.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		must(fmt.Errorf("a server ended by itself (%v): see %s.log", ended, s.path))
	}
}

func (s *server) awaitLog(text string) {
	await(fmt.Sprintf("%s.log says %q", s.path, text), func() bool {
		log, err := os.ReadFile(s.path + ".log")
		must(err)
		return bytes.Contains(log, []byte(text))
	})
}

type cluster struct {
	client     *client
	nameServer *server
	members    [memberCount]*server
	// The relays of the connections from and to each member.
	links [memberCount][]*relay
	guard net.Listener
}

func startCluster(program, directory string, client *client) *cluster {
	must(os.MkdirAll(directory, 0o755))
	nextPort, guard := reservePorts()
	takePort := func() int {
		nextPort++
		return nextPort - 1
	}
	c := &cluster{client: client, guard: guard}
	c.nameServer = &server{program: program, role: "namesrv", path: directory + "/namesrv", port: takePort()}
	c.nameServer.configure("bindAddress=127.0.0.1\nkvConfigPath=" + filepath.Join(directory, "kv.json") + "\n")
	var raftPorts [memberCount]int
	for member := range raftPorts {
		raftPorts[member] = takePort()
	}
	for member := range c.members {
		var peers []string
		for peer, port := range raftPorts {
			if peer != member {
				link := startRelay(takePort(), port)
				c.links[member] = append(c.links[member], link)
				c.links[peer] = append(c.links[peer], link)
				port = link.port
			}
			peers = append(peers, fmt.Sprintf("n%d-%s", peer, address(port)))
		}
		path := fmt.Sprintf("%s/n%d", directory, member)
		c.members[member] = &server{program: program, role: "broker", path: path, port: takePort()}
		c.members[member].configure(brokerSettings + fmt.Sprintf(
			"namesrvAddr=%s\nstorePathRootDir=%s\ndLegerSelfId=n%d\ndLegerPeers=%s\n",
			address(c.nameServer.port), path, member, strings.Join(peers, ";")))
	}
	c.nameServer.start()
	c.nameServer.awaitLog("boot success")
	c.startMembers()
	for _, member := range c.members {
		// Before that, the group cannot do without its first leader.
		member.awaitLog("this member is a full member again")
	}
	return c
}

func (c *cluster) startMembers() {
	for _, member := range c.members {
		member.start()
	}
}

func (c *cluster) killMembers() {
	// First all stop, so that none outlives the others.
	for _, member := range c.members {
		member.signal(syscall.SIGSTOP)
	}
	for _, member := range c.members {
		member.kill()
	}
}

func (c *cluster) setLinks(member int, state linkState) {
	for _, link := range c.links[member] {
		link.set(state)
	}
}

func (c *cluster) stop() {
	c.killMembers()
	c.nameServer.kill()
	for member := range c.members {
		c.setLinks(member, linkRefusing)
	}
	c.guard.Close()
}

// awaitLeader waits until the name server names a leader other than the deposed one.
func (c *cluster) awaitLeader(deposed int) int {
	leader := noMember
	await(c.nameServer.path+" names a new leader", func() bool {
		named := c.client.call(c.nameServer.port, "-", 0, ask(findLeader))
		for member, server := range c.members {
			if named.status == answered && named.numbers[0] == int64(server.port) && member != deposed {
				leader = member
			}
		}
		return leader != noMember
	})
	return leader
}
