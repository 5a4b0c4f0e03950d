package remote

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
	"github.com/pulsemq/pulsemq/tools/process/s3test"
)

const (
	topic         = "events"
	prefix        = "broker"
	recordsPerMiB = 1 << 20 / processtest.RecordBytes
)

// tieredBroker is a single broker with one tiered topic of numbered records in SeaweedFS.
type tieredBroker struct {
	clusterScene
	*process.Node
	server *s3test.Server
	client *pulsemq.Client
	// ctx ends a test that waits for a lost record.
	ctx context.Context
	// end is the number of records that were produced.
	end int64
}

// startTieredBroker starts a broker with settings of the form key=value, and creates the topic.
func startTieredBroker(t *testing.T, server *s3test.Server, localRetention string, settings ...string) *tieredBroker {
	b := &tieredBroker{clusterScene: newClusterScene(t, 1), server: server}
	b.Node = b.Nodes[0]
	var cancel context.CancelFunc
	b.ctx, cancel = context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(func() {
		if cancel(); b.client != nil {
			_ = b.client.Close()
		}
		if t.Failed() {
			t.Log(b.clusterScene.Said())
		}
	})
	b.restart(settings...)
	b.ctl("topic create " + topic + " --partitions 1 --config remote.storage.enable=true" +
		" --config local.retention.bytes=" + localRetention)
	return b
}

// restart starts the broker again, with settings that replace the correct ones for the bucket.
func (b *tieredBroker) restart(settings ...string) {
	b.Helper()
	if b.client != nil {
		_ = b.client.Close()
		b.check(b.Terminate())
	}
	b.Arguments = slices.Clone(process.Small)
	for _, setting := range slices.Concat(b.server.Settings(prefix), []string{"storage.retention-interval=100ms"}, settings) {
		b.Arguments = append(b.Arguments, "--set", setting)
	}
	b.startStandalone(b.Node)
	var err error
	b.client, err = pulsemq.Connect(b.ctx, b.Clients)
	b.check(err)
}

func (b *tieredBroker) pulsectl(arguments ...string) (string, error) {
	c := exec.CommandContext(b.ctx, filepath.Join(processtest.Programs(b.T), "pulsectl"), arguments...)
	c.Env = process.Environment()
	out, err := c.CombinedOutput()
	return string(out), err
}

func (b *tieredBroker) tryCtl(command string) (string, error) {
	return b.pulsectl(append([]string{"--brokers", b.Clients, "--timeout", "3m"}, strings.Fields(command)...)...)
}

func (b *tieredBroker) ctl(command string) {
	b.Helper()
	if out, err := b.tryCtl(command); err != nil {
		b.Fatalf("pulsectl %s: %v\n%s", command, err, out)
	}
}

func (b *tieredBroker) produce(records int64) {
	b.Helper()
	b.check(processtest.ProduceNumbered(b.ctx, b.client, topic, b.end, b.end+records))
	b.end += records
}

// wantRecords reads the topic from an offset to its end.
func (b *tieredBroker) wantRecords(from int64) {
	b.Helper()
	_, err := processtest.ReadNumbered(b.ctx, b.client, topic, from, b.end)
	b.check(err)
}

func (b *tieredBroker) partition() pulsemq.RemotePartition {
	b.Helper()
	topics, err := b.client.Admin().DescribeRemote(b.ctx, topic)
	b.check(err)
	b.check(topics[0].Partitions[0].Err)
	return topics[0].Partitions[0]
}

// offload uploads the topic, and waits until the disk has at most a number of its records.
func (b *tieredBroker) offload(localMax int64) {
	b.Helper()
	b.ctl("remote flush --wait")
	b.await("offloading", func() bool { return b.partition().LocalStartOffset >= b.end-localMax })
}

// awaitMetric waits until a metric is above a value.
func (b *tieredBroker) awaitMetric(above float64, name string, labels ...string) {
	b.Helper()
	b.await(fmt.Sprint(name, labels, " to exceed ", above), func() bool {
		value, _ := b.Metric(name, labels...)
		return value > above
	})
}

// awaitRetentionChecks waits until retention has removed a new record from another topic. The broker
// has then had the chance to offload.
func (b *tieredBroker) awaitRetentionChecks() {
	b.Helper()
	b.ctl("topic create expiring --partitions 1 --config retention.ms=1s")
	b.check(processtest.ProduceNumbered(b.ctx, b.client, "expiring", 0, 1))
	b.await("retention", func() bool {
		offsets, err := b.client.Admin().ListOffsets(b.ctx, "expiring", pulsemq.OffsetEarliest())
		return err == nil && offsets[0].Offset == 1
	})
	b.ctl("topic delete expiring")
}
