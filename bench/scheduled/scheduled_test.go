package main

import (
	"slices"
	"strings"
	"testing"
	"time"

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

func TestScheduledMessagesOnRealBrokers(t *testing.T) {
	program := processtest.Broker(t)
	for args, want := range map[string]string{"waiting -messages 60000": "all messages pending",
		"accuracy -rate 1000 -duration 200ms -lead 200ms": "200 messages due"} {
		var out strings.Builder
		check(t, run(t.Context(), &out,
			slices.Concat(strings.Fields(args), []string{"-broker", program, "--"}, process.Small)))
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s says %s", args, &out)
		}
	}
	t.Run("failover", func(t *testing.T) { killTheScheduler(t, program) })
}

// killTheScheduler ends the leader of the schedule topic for good while it delivers.
func killTheScheduler(t *testing.T, program string) {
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
	l := load{count: 40_000, from: time.Now().Add(time.Second), over: 2 * time.Second}
	check(t, l.send(ctx, client))
	described, err := client.Admin().DescribeTopic(ctx, proto.ScheduleTopic(topic))
	check(t, err)
	leader := cluster.Nodes[described.Partitions[0].Leader-1]
	_, err = l.receive(ctx, client, func(received int) {
		if leader != nil && received > l.count/4 {
			check(t, leader.Kill())
			leader = nil
		}
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, cluster.Said())
	}
}
