package main

import (
	"fmt"
	"io"
	"math"
	"net"
	"sync"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// moments is about the number of different commands that a backup sends.
const moments = 12

// A gate is a proxy that stops a backup between its stages, as large topics would. It knows nothing about those
// stages: a new moment begins whenever the backup sends a command for the first time.
type gate struct {
	listeners []net.Listener
	targets   map[string]string // the address of the node behind each listener

	mu      sync.Mutex
	seen    map[proto.Command]bool
	reached func(moment int) // requests wait until it returns; nil while the gate is open
}

func (g *gate) watch(reached func(moment int)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.seen, g.reached = map[proto.Command]bool{}, reached
}

func (g *gate) pass(command proto.Command) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reached != nil && !g.seen[command] {
		g.seen[command] = true
		g.reached(len(g.seen))
	}
}

// newGate makes the nodes of a broker that has not started yet advertise the gate's ports.
func newGate(n *broker) *gate {
	g := &gate{targets: map[string]string{}}
	for _, node := range n.Nodes {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		g.listeners, g.targets[l.Addr().String()] = append(g.listeners, l), node.Clients
		node.Arguments = append(node.Arguments, process.Set(fmt.Sprint("network.advertised-port=", l.Addr().(*net.TCPAddr).Port))...)
		go g.serve(l, node.Clients)
	}
	return g
}

func (g *gate) address() string { return g.listeners[0].Addr().String() }

func (g *gate) close() {
	for _, l := range g.listeners {
		l.Close()
	}
}

// serve forwards connections to a node until the gate is closed.
func (g *gate) serve(l net.Listener, address string) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		go g.forward(client, address)
	}
}

func (g *gate) forward(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		io.Copy(client, server)
		client.Close()
	}()
	requests := make(chan func(), 1024) // if it is full, pings wait too
	defer close(requests)
	go func() {
		for send := range requests {
			send()
		}
	}()
	for {
		command, frame, err := readFrame(client)
		switch {
		case err != nil:
			return
		case command == proto.CommandHello, command == proto.CommandPing: // they keep the connection alive
			server.Write(frame)
		default:
			requests <- func() {
				g.pass(command)
				server.Write(frame)
			}
		}
	}
}

func readFrame(r io.Reader) (proto.Command, []byte, error) {
	frame := make([]byte, proto.FrameHeaderBytes)
	if _, err := io.ReadFull(r, frame); err != nil {
		return 0, nil, err
	}
	h, _, err := proto.DecodeFrameHeader(frame, math.MaxInt32)
	if err == nil {
		frame = append(frame, make([]byte, h.PayloadBytes())...)
		_, err = io.ReadFull(r, frame[proto.FrameHeaderBytes:])
	}
	return h.Command, frame, err
}
