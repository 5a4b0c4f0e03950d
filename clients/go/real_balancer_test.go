package pulsemq_test

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// startBalancer passes each connection on to the next node, without checks of health.
func startBalancer(t *testing.T, nodes []*processtest.Node) (address string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	go func() {
		for turn := 0; ; turn++ {
			front, err := l.Accept()
			if err != nil {
				return
			}
			back, err := net.Dial("tcp", nodes[turn%len(nodes)].Clients)
			if err != nil {
				front.Close()
				continue
			}
			go pass(front, back)
			go pass(back, front)
		}
	}()
	return l.Addr().String()
}

// A client that reaches nothing but the balancer goes on through the end of a node.
func TestClusterBehindALoadBalancer(t *testing.T) {
	t.Parallel()
	nodes := processtest.StartCluster(t, 3, clusterSettings...).Nodes
	balancer := startBalancer(t, nodes)
	client, err := pulsemq.Connect(within(t), balancer, pulsemq.ClientDial(
		func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != balancer {
				return nil, errors.New("no route")
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	f := beginFailover(t, client)
	defer f.stop()
	nodes[1].Crash()
	f.movesOn("the end of a node")
}
