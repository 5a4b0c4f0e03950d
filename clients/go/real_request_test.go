package pulsemq_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The leader of the requests is killed, and then that of the replies, each while requests are being
// worked on. Every request gets its own reply.
func TestClusterRequestsOutliveTheirLeaders(t *testing.T) {
	t.Parallel()
	nodes := processtest.StartCluster(t, 3, clusterSettings...).Nodes
	s := &attributeFixture{T: t, client: connect(t, nodes[0])}
	topics := []string{"t", "replies"}
	for _, name := range topics {
		_, err := s.client.Admin().CreateTopic(within(t),
			pulsemq.TopicSpec{Name: name, Partitions: 1, Replicas: 3})
		s.check(err)
	}
	requester, err := s.client.NewRequester(within(t), "replies")
	s.check(err)
	defer requester.Close()

	var victim atomic.Pointer[processtest.Node]
	killed := make(chan struct{}, len(topics))
	respond := func(_ context.Context, r *pulsemq.Record) ([]byte, error) {
		if b := victim.Swap(nil); b != nil {
			b.Crash()
			killed <- struct{}{}
		}
		return append([]byte("re "), r.Value...), nil
	}
	defer (&queueRun{t: t}).consume(s.client, s.newProducer().Responder(respond, "replies"),
		pulsemq.QueueConcurrency(4))()

	var leader *processtest.Node
	for _, name := range topics {
		if leader != nil {
			<-killed
			leader.Start()
		}
		processtest.Eventually(t, func() bool {
			d, err := s.client.Admin().DescribeTopic(within(t), name)
			if s.check(err); d.Partitions[0].Leader == 0 {
				return false
			}
			leader = nodes[d.Partitions[0].Leader-1]
			return true
		})
		victim.Store(leader)
		var asking sync.WaitGroup
		for i := range 8 {
			asking.Go(func() {
				for n := range 5 {
					m := &pulsemq.Message{Topic: "t", Value: fmt.Append(nil, name, i, n)}
					got, err := requester.Request(within(t), m)
					if string(got.Value) != "re "+string(m.Value) {
						t.Errorf("request %q: %q, %v", m.Value, got.Value, err)
						return
					}
				}
			})
		}
		if asking.Wait(); t.Failed() {
			return
		}
	}
}
