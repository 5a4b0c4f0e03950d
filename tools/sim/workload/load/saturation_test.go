package load

import (
	"log/slog"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// The producers keep seconds' worth of batches in flight, so a write waits that long for a disk that
// never stops working. All disks are equally slow, and no other leader would do better.
func TestSaturatedDisksCauseNoFailover(t *testing.T) {
	l := load{Nodes: 3, threads: 1, partitions: 48, connections: 6, inFlight: 8, records: 1000, bandwidth: 100e6}
	w := world.New(1, l.Nodes)
	defer w.ReplaceEntropy()()
	defer w.AbandonProcesses()
	r := &loadRun{load: l, Cluster: client.NewCluster(w), depth: 1, served: make([]bool, l.partitions)}
	r.configure()
	for _, n := range w.Nodes {
		r.start(n)
	}
	r.warmUp()

	stalls, failovers := 0, 0
	w.OnLog = append(w.OnLog, func(_ *world.Node, record slog.Record) {
		if record.Message == "partition leaders were assigned" {
			failovers++
		}
	})
	for _, n := range w.Nodes {
		n.Device.Bandwidth = 6e6
		w.Every(500e6, func() bool {
			stalls += int(n.Step.Snapshots()[0].StalledShards)
			return true
		})
	}
	before := r.totals()
	if w.Sleep(30e9); w.Failed != nil {
		t.Fatal(w.Failed)
	}
	c := r.totals().since(before)
	if stalls > 0 || failovers > 0 || c.errors > 0 {
		t.Errorf("got %d reports of a stalled disk, %d failovers and %d failed requests, want none", stalls, failovers, c.errors)
	}
	if c.latency() < time.Second {
		t.Errorf("the mean latency is only %v, want at least 1s", c.latency())
	}
}

// Large batches bypass the journal, so they wait for the hung fsyncs while small batches are stored as usual.
func TestHungSegmentsCauseAFailoverWhileTheJournalWorks(t *testing.T) {
	l := load{Nodes: 3, threads: 1, partitions: 6, records: 1000, bandwidth: 500e6}
	w := world.New(1, l.Nodes)
	defer w.ReplaceEntropy()()
	defer w.AbandonProcesses()
	r := &loadRun{load: l, Cluster: client.NewCluster(w)}
	r.configure()
	for _, n := range w.Nodes {
		r.start(n)
	}
	if r.prepare(); w.Failed != nil {
		t.Fatal(w.Failed)
	}
	w.Sleep(6e9) // all nodes become voters of the metadata
	n, batches := w.Nodes[2], []proto.Batch{r.batch, r.newBatch(1)}
	conn := r.connectTo("producer", n)
	for number, p := range r.topic.Partitions {
		if p.Leader != n.ID {
			continue
		}
		batch := batches[0]
		batches = batches[1:]
		var send func()
		send = func() {
			conn.Request(&proto.ProduceRequest{TopicID: r.topic.ID, Partition: uint32(number), LeaderEpoch: -1,
				Acks: proto.AcksDurable, Batch: batch}, func(proto.Message, *proto.Error) { w.After(100e6, send) })
		}
		send()
	}
	w.Sleep(2e9)

	hang := &mem.Fault{Kind: core.DiskSync, Path: "*.log", Count: -1, Action: mem.FaultDelay, Delay: 100e9}
	w.Inject(n, hang)
	if w.Sleep(4e9); w.Failed != nil || hang.Hits() == 0 || len(batches) > 0 {
		t.Fatalf("%d fsyncs hung, and %d producers did not start: %v", hang.Hits(), len(batches), w.Failed)
	}
	for number, p := range w.NewestView().TopicByName(loadTopic).Partitions {
		if p.Leader == n.ID {
			t.Errorf("the node still leads partition %d after 4 s, want another leader", number)
		}
	}
}
