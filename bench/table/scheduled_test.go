package table

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSystemScheduledBacklogSurvivesARestart(t *testing.T) {
	table, _ := smallTable(t)
	table.ScheduledMessages = 60_000
	if got := measureRow(t, table, "scheduled-backlog"); got["disk space"] < megabytes(60_000) || got[figureResumed] <= 0 {
		t.Errorf("want disk space for 60,000 messages and a restart time, got %v", got)
	}
}

// The leader of the schedule topic is killed while it delivers, and is not restarted.
func TestSystemScheduledMessagesSurviveAFailover(t *testing.T) {
	program := processtest.Broker(t)
	ctx := t.Context()
	cluster, err := process.NewCluster(program, t.TempDir(), 3, process.Small...)
	check(t, err)
	defer cluster.Destroy()
	check(t, cluster.Start())
	client, err := connectAndCreate(ctx, cluster.Brokers(), 3)
	check(t, err)
	defer client.Close()
	w := schedule{count: 40_000, from: time.Now().Add(time.Second), over: 2 * time.Second}
	check(t, w.send(ctx, client))
	var leader *process.Node
	for deadline := time.Now().Add(time.Minute); leader == nil; time.Sleep(20 * time.Millisecond) {
		described, err := client.Admin().DescribeTopic(ctx, proto.ScheduleTopic(scheduledTopic))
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
