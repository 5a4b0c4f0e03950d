package scheduled

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startBroker(t *testing.T) *host.Server {
	broker, err := host.StartBroker(processtest.Broker(t), t.TempDir(), process.Small...)
	check(t, err)
	t.Cleanup(broker.Destroy)
	return broker
}

func TestBacklogSurvivesARestart(t *testing.T) {
	const count = 60_000
	b, err := MeasureBacklog(t.Context(), startBroker(t), count)
	check(t, err)
	if b.DiskBytes < count || b.Restart <= 0 {
		t.Errorf("want disk space for %d messages and a restart time, got %+v", count, b)
	}
}

func TestEveryMessageHasADelay(t *testing.T) {
	const period = 200 * time.Millisecond
	a, err := MeasureAccuracy(t.Context(), startBroker(t).Address, 200, period, period)
	check(t, err)
	if got := a.Delays.TotalCount(); got != 200 {
		t.Errorf("%d delays were measured, want 200", got)
	}
}

// The leader of the schedule topic is killed while it delivers, and is not restarted.
func TestFailover(t *testing.T) {
	program := processtest.Broker(t)
	ctx := t.Context()
	cluster, err := process.NewCluster(program, t.TempDir(), 3, process.Small...)
	check(t, err)
	defer cluster.Destroy()
	check(t, cluster.Start())
	client, err := pulsemq.Connect(ctx, cluster.Brokers())
	check(t, err)
	defer client.Close()
	_, err = client.Admin().CreateTopic(ctx,
		pulsemq.TopicSpec{Name: topic, Partitions: partitions, Replicas: 3})
	check(t, err)
	w := workload{count: 40_000, from: time.Now().Add(time.Second), over: 2 * time.Second}
	check(t, w.send(ctx, client))
	var leader *process.Node
	for deadline := time.Now().Add(time.Minute); leader == nil; time.Sleep(20 * time.Millisecond) {
		described, err := client.Admin().DescribeTopic(ctx, proto.ScheduleTopic(topic))
		check(t, err)
		if p := described.Partitions[0]; p.Leader != 0 {
			leader = cluster.Nodes[p.Leader-1]
		} else if time.Now().After(deadline) {
			t.Fatalf("the schedule topic has no leader: %+v", p)
		}
	}
	_, err = w.receive(ctx, client, func(received int) {
		if leader != nil && received > w.count/4 {
			check(t, leader.Kill())
			leader = nil
		}
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, cluster.Said())
	}
}
