package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// sumCounters adds up the named counters in each node's files under /proc.
func sumCounters(t *testing.T, c *processtest.Cluster, files, names string) (sum int) {
	counter := regexp.MustCompile(`(?m)^(?:` + names + `):\s+(\d+)$`)
	for _, n := range c.Nodes {
		paths, err := filepath.Glob(fmt.Sprintf("/proc/%d/%s", n.PID(), files))
		processtest.Must(t, err)
		for _, path := range paths {
			text, _ := os.ReadFile(path) // a thread may have ended
			for _, match := range counter.FindAllSubmatch(text, -1) {
				value, err := strconv.Atoi(string(match[1]))
				processtest.Must(t, err)
				sum += value
			}
		}
	}
	return sum
}

// A lone message on three replicas needs 11 socket calls: the request, the ack, the delivery, and a write and a read
// for each copy and its ack. Waking each node's shard for its commit takes two more calls. Linux doesn't count other
// kinds of system calls, but those that block show up as wakeups.
func TestSystemCallsAndWakeupsPerMessage(t *testing.T) {
	const callsMin, callsMax, wakeupsMax = 11, 21, 17
	const samples, messages = 15, 100
	c := processtest.StartCluster(t, 3, "broker.shards=1", "broker.reactors=1", "broker.pin-threads=false", "storage.disk=uring")
	ctx, client := processtest.Context(t), c.Connect()
	_, err := client.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: "orders", Partitions: 1})
	processtest.Must(t, err)
	producer, err := client.NewProducer()
	processtest.Must(t, err)
	consumer, err := c.Connect().NewGroupConsumer("billing", pulsemq.GroupTopics("orders"))
	processtest.Must(t, err)

	count := func() (calls, wakeups int) {
		return sumCounters(t, c, "io", "syscr|syscw"), sumCounters(t, c, "task/*/status", "voluntary_ctxt_switches")
	}
	var calls, wakeups []float64
	for range samples {
		callsBefore, wakeupsBefore := count()
		for range messages {
			_, err := producer.Send(ctx, &pulsemq.Message{Topic: "orders", Value: []byte("paid")})
			processtest.Must(t, err)
			records, err := consumer.Poll(ctx)
			processtest.Must(t, err)
			consumer.AckBatch(records)
		}
		callsAfter, wakeupsAfter := count()
		calls = append(calls, float64(callsAfter-callsBefore)/messages)
		wakeups = append(wakeups, float64(wakeupsAfter-wakeupsBefore)/messages)
	}
	slices.Sort(calls)
	slices.Sort(wakeups)
	t.Logf("reads and writes per message: %v; wakeups: %v", calls, wakeups)
	// The median leaves out the cluster's startup and background work.
	if got := calls[samples/2]; got < callsMin || got > callsMax {
		t.Errorf("a message takes %v reads and writes, want %d to %d", got, callsMin, callsMax)
	}
	// Timers add wakeups to a sample for as long as it lasts, so the lowest one is closest to a message's own.
	if got := wakeups[0]; got < 1 || got > wakeupsMax {
		t.Errorf("a message takes %v wakeups, want 1 to %d", got, wakeupsMax)
	}
}
