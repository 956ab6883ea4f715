// Child processes, ports and waiting.

package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"
)

const (
	// Below the ports that the system hands out by itself, so none is taken while its member is down.
	firstPort     = 25000
	lastPort      = 28999
	portsPerBlock = 20

	pollPeriod = 25 * time.Millisecond
	waitLimit  = 2 * time.Minute
)

// must ends the program if it cannot do its work. That is no verdict about the broker, and no pass.
func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "linearizable:", err)
		os.Exit(exitBroken)
	}
}

// child is a command whose process does not outlive this program, even if it is frozen.
func child(program string, arguments ...string) *exec.Cmd {
	command := exec.Command(program, arguments...)
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return command
}

func address(port int) string {
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// reservePorts finds a block of free ports. It listens on the first one, so that other runs skip the block, and
// returns the next one.
func reservePorts() (int, net.Listener) {
	for first := firstPort; first+portsPerBlock-1 <= lastPort; first += portsPerBlock {
		guard, err := net.Listen("tcp", address(first))
		if err != nil {
			continue
		}
		if areFree(first+1, first+portsPerBlock) {
			return first + 1, guard
		}
		guard.Close()
	}
	must(fmt.Errorf("no %d free ports between %d and %d", portsPerBlock, firstPort, lastPort))
	return 0, nil
}

func areFree(from, to int) bool {
	for port := from; port < to; port++ {
		listener, err := net.Listen("tcp", address(port))
		if err != nil {
			return false
		}
		listener.Close()
	}
	return true
}

// await asks again until a condition holds, because other processes announce nothing.
func await(what string, holds func() bool) {
	for deadline := time.Now().Add(waitLimit); !holds(); time.Sleep(pollPeriod) {
		if time.Now().After(deadline) {
			must(fmt.Errorf("waited %v in vain until %s", waitLimit, what))
		}
	}
}
