package pulsemq

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
)

func TestClosingTheClientFlushesItsProducers(t *testing.T) {
	c := fake(t, 1)
	c.Create("t", 1)
	client, result := connect(t, c), make(chan error, 1)
	p := producer(t, client, ProducerLinger(10*time.Second))
	if err := p.SendAsync(within(t), &Message{Topic: "t"}, func(_ Result, err error) { result <- err }); err != nil {
		t.Fatal(err)
	}
	client.Close()
	if err := <-result; err != nil {
		t.Errorf("the buffered message failed: %v", err)
	}
}

func TestOnlyALastingOutageIsLogged(t *testing.T) {
	const failed, made = cluster.ConnectionFailed, cluster.ConnectionMade
	o := outages{byAddress: map[string]outage{}}
	for _, step := range []struct {
		second int64
		kind   cluster.EventKind
		logged bool
	}{{0, failed, false}, {4, failed, false}, {5, made, false}, {6, failed, false}, {11, failed, true},
		{40, failed, false}, {71, failed, true}, {500, failed, false}} {
		if got := o.due(cluster.Event{Kind: step.kind, Address: "a"}, time.Unix(step.second, 0)); got != step.logged {
			t.Errorf("second %d: logged is %v, want %v", step.second, got, step.logged)
		}
	}
}
