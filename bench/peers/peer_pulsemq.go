package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/pulsemq/pulsemq/bench/sdk"
	"github.com/pulsemq/pulsemq/bench/workload"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// pulseMQ is PulseMQ at a durability level, under the load of pulsebench produce.
func pulseMQ(durability string) func(context.Context, *turn) (measureFunc, error) {
	return func(ctx context.Context, t *turn) (measureFunc, error) {
		address, err := t.startNodes(ctx, "kafka.port=off", "storage.retention-interval=1s")
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context, s shape) (outcome, error) {
			topic := pulsemq.TopicSpec{Name: t.newTopic(), Partitions: uint32(t.partitions),
				Replicas: uint16(t.nodes), Config: map[string]string{"durability": durability}}
			if s.retentionBytes > 0 {
				topic.Config["retention.bytes"] = fmt.Sprint(s.retentionBytes)
			}
			if err := createTopic(ctx, address, topic); err != nil {
				return outcome{}, err
			}
			return t.produce(ctx, s, workload.Workload{Brokers: address, TopicName: topic.Name,
				Durability: durability, CountOnly: s.bulk()})
		}, nil
	}
}

// startNodes starts a broker or a cluster, and returns an address for clients.
func (t *turn) startNodes(ctx context.Context, settings ...string) (string, error) {
	if t.nodes == 1 {
		broker, err := t.startPulseMQ(ctx, settings...)
		if err != nil {
			return "", err
		}
		t.report.Environment.DiskDriver = diskDriverOf(broker)
		return broker.Address, nil
	}
	cluster, err := t.newPulseMQNodes(t.nodes, settings...)
	if err != nil {
		return "", err
	}
	defer awaitJournals(ctx, t.dir)
	return cluster.Brokers(), cluster.Start()
}

// newPulseMQNodes configures a cluster without starting it.
func (f *fixture) newPulseMQNodes(nodes int, settings ...string) (*process.Cluster, error) {
	// The nodes share one broker's default, which is half of the machine.
	memory := fmt.Sprintf("memory.limit=%dMiB", f.report.Environment.Memory/2/uint64(nodes)>>20)
	cluster, err := process.NewCluster(filepath.Join(f.programs, "pulsemq"), f.dir, nodes,
		append(setArguments(append(settings, "broker.pin-threads=false", memory)...), f.settings...)...)
	if err == nil {
		f.stops = append(f.stops, func() error { cluster.Destroy(); return nil })
	}
	return cluster, err
}

// createTopic creates a topic, and waits until all its replicas are in sync.
func createTopic(ctx context.Context, address string, topic pulsemq.TopicSpec) error {
	c, err := pulsemq.Connect(ctx, address)
	if err != nil {
		return err
	}
	defer c.Close()
	settle := func() (err error) {
		if topic.Replicas > 1 {
			_, err = sdk.Settled(ctx, c.Admin())
		}
		return err
	}
	if err := settle(); err != nil {
		return err
	}
	if _, err := c.Admin().CreateTopic(ctx, topic); err != nil {
		return err
	}
	return settle()
}

// produce sends a load to the server and topic of w, and verifies it.
func (t *turn) produce(ctx context.Context, s shape, w workload.Workload) (outcome, error) {
	w.Acks, w.RecordBytes, w.Duration, w.Records = proto.AcksDurable, recordBytes, s.duration, s.records
	w.BatchRecords, w.Connections, w.InFlight = s.batch, s.connections, s.inFlight
	if s.batch == 0 { // the raw connections only read back
		w.SDK, w.Producers, w.Connections, w.InFlight = true, s.connections, 8, 8
	}
	w.Begin("")
	debug.FreeOSMemory() // so that the last run's garbage does not slow this one
	run, err := w.Open(ctx, io.Discard)
	if err = cmp.Or(err, t.settle(ctx, s)); err != nil {
		return outcome{}, err
	}
	r, _, err := run.Produce(ctx)
	if err != nil {
		return outcome{}, err
	}
	if w.Durability != "" && r.Workload.Reached != w.Durability {
		return outcome{}, fmt.Errorf("requested durability %s, but got %q", w.Durability, r.Workload.Reached)
	}
	o := outcome{Acked: r.Records, Took: time.Duration(r.Seconds * 1e9), BySecond: r.Timeline, Rejected: r.Errors}
	o.setLatency(r.Latency)
	return o, workload.Judge(r)
}
