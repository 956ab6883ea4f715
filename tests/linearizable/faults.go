// What happens to a cluster during a history. Each step waits for calls and not for a time, so a slow machine
// records as much as a fast one.

package main

import (
	"math/rand/v2"
	"os"
	"syscall"
)

const (
	// How many calls are answered while a fault lasts and the group has a leader.
	answersPerFault = 40
	// How many calls a leader gets after it was deposed, and before its fault ends.
	callsPerDeposedLeader = 20
	// How many calls each member answers before and after a fault.
	answersPerMember = 15
)

// fault is something that happens to one member.
type fault struct {
	name         string
	start, end   func(c *cluster, member int)
	keepsProcess bool
}

var (
	killed = fault{
		name:  "killed",
		start: func(c *cluster, member int) { c.members[member].kill() },
		end:   func(c *cluster, member int) { c.members[member].start() },
	}
	frozen = fault{
		name:         "frozen",
		start:        func(c *cluster, member int) { c.members[member].signal(syscall.SIGSTOP) },
		end:          func(c *cluster, member int) { c.members[member].signal(syscall.SIGCONT) },
		keepsProcess: true,
	}
	silenced = cut("cut off silently", linkSilent)
	// The others take a leader for dead and elect at once, so for a while two members believe that they lead.
	disconnected = cut("disconnected", linkRefusing)
)

func cut(name string, state linkState) fault {
	return fault{
		name:         name,
		start:        func(c *cluster, member int) { c.setLinks(member, state) },
		end:          func(c *cluster, member int) { c.setLinks(member, linkUp) },
		keepsProcess: true,
	}
}

// disturb deposes a leader that lives on, and adds a second fault. The number of the history chooses both, so six
// histories have every fault of a leader, and eighteen have every pair.
func disturb(h *history, number int) {
	deposing := []fault{frozen, silenced, disconnected}
	all := append([]fault{killed}, deposing...)
	awaitAllMembers(h)
	strikeLeader(h, deposing[(number+number/6)%len(deposing)])
	switch second := number % 6; {
	case second < len(all):
		strikeLeader(h, all[second])
	case second == len(all):
		strikeFollower(h, all[rand.IntN(len(all))])
	default:
		restartAll(h, "all killed", func() {})
	}
}

func strikeLeader(h *history, f fault) {
	leader := h.cluster.awaitLeader(noMember)
	f.start(h.cluster, leader)
	h.cluster.awaitLeader(leader)
	h.locked(func() { h.counts.leaderChanges++ })
	if f.keepsProcess {
		h.locked(func() { h.deposed = leader })
		h.awaitMore("calls to the deposed", callsPerDeposedLeader, func(c counts) int { return c.callsToDeposed })
	}
	endFault(h, f, leader, "leader")
}

func strikeFollower(h *history, f fault) {
	follower := (h.cluster.awaitLeader(noMember) + 1 + rand.IntN(memberCount-1)) % memberCount
	f.start(h.cluster, follower)
	endFault(h, f, follower, "follower")
}

func endFault(h *history, f fault, member int, role string) {
	h.awaitMore("answers", answersPerFault, func(c counts) int { return c.answered })
	h.locked(func() {
		h.deposed = noMember
		h.counts.faults = append(h.counts.faults, role+" "+f.name)
	})
	f.end(h.cluster, member)
	awaitAllMembers(h)
}

func restartAll(h *history, name string, meanwhile func()) {
	h.cluster.killMembers()
	meanwhile()
	h.cluster.startMembers()
	h.locked(func() { h.counts.faults = append(h.counts.faults, name) })
	awaitAllMembers(h)
}

func awaitAllMembers(h *history) {
	var before [memberCount]int
	h.locked(func() { before = h.counts.answeredByMember })
	await("all members answer in "+h.topic, func() (allAnswer bool) {
		allAnswer = true
		h.locked(func() {
			for member, count := range h.counts.answeredByMember {
				allAnswer = allAnswer && count >= before[member]+answersPerMember
			}
		})
		return allAnswer
	})
}

// setBack is an operator's mistake that the check has to find: all stores are replaced by earlier copies, so the group
// forgets what it has acknowledged since.
func setBack(h *history, _ int) {
	awaitAllMembers(h)
	restartAll(h, "all killed", func() {
		for _, member := range h.cluster.members {
			must(child("cp", "-a", member.path, member.path+".copy").Run())
		}
	})
	h.awaitMore("answers to forget", 5*answersPerFault, func(c counts) int { return c.answered })
	restartAll(h, "all set back", func() {
		for _, member := range h.cluster.members {
			must(os.RemoveAll(member.path))
			must(os.Rename(member.path+".copy", member.path))
		}
		// It would refuse a leader with a lower term than the last one.
		h.cluster.nameServer.kill()
		h.cluster.nameServer.start()
	})
}
