package remote

import (
	"cmp"
	"context"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
	"github.com/pulsemq/pulsemq/tools/system/process/s3test"
)

const (
	topic         = "events"
	prefix        = "broker"
	recordsPerMiB = 1 << 20 / processtest.RecordBytes
)

// tieredBroker is a single broker with one tiered topic of numbered records in SeaweedFS.
type tieredBroker struct {
	*testing.T
	*processtest.Node
	server *s3test.Server
	client *pulsemq.Client
	// ctx ends a test that waits for a lost record.
	ctx context.Context
	// end is the number of records that were produced.
	end int64
}

// startTieredBroker starts a broker with settings of the form key=value, and creates the topic.
func startTieredBroker(t *testing.T, server *s3test.Server, localRetention string, settings ...string) *tieredBroker {
	b := &tieredBroker{T: t, server: server,
		Node: processtest.NewNode(t, append(server.Settings(prefix), "storage.retention-interval=100ms")...)}
	var cancel context.CancelFunc
	b.ctx, cancel = context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	b.restart(settings...)
	b.Ctl.Run("topic create " + topic + " --partitions 1 --config remote.storage.enable=true" +
		" --config local.retention.bytes=" + localRetention)
	return b
}

// restart starts the broker again, with settings that replace the correct ones for the bucket.
func (b *tieredBroker) restart(settings ...string) {
	b.Helper()
	if b.client != nil {
		_ = b.client.Close()
		b.Stop()
	}
	b.Start(settings...)
	b.client = b.Connect()
}

func (b *tieredBroker) produce(records int64) {
	b.Helper()
	processtest.Must(b.T, processtest.ProduceNumbered(b.ctx, b.client, topic, b.end, b.end+records))
	b.end += records
}

// wantRecords reads the topic from an offset to its end.
func (b *tieredBroker) wantRecords(from int64) {
	b.Helper()
	_, err := processtest.ReadNumbered(b.ctx, b.client, topic, from, b.end)
	processtest.Must(b.T, err)
}

func (b *tieredBroker) partition() pulsemq.RemotePartition {
	b.Helper()
	topics, err := b.client.Admin().DescribeRemote(b.ctx, topic)
	processtest.Must(b.T, err)
	processtest.Must(b.T, topics[0].Partitions[0].Err)
	return topics[0].Partitions[0]
}

// offload uploads the topic, and waits until the disk has at most a number of its records.
func (b *tieredBroker) offload(localMax int64) {
	b.Helper()
	b.Ctl.Run("remote flush --wait")
	processtest.Eventually(b.T, func() bool { return b.partition().LocalStartOffset >= b.end-localMax })
}

// awaitRetentionChecks waits until retention has removed a new record from another topic. The broker
// has then had the chance to offload.
func (b *tieredBroker) awaitRetentionChecks() {
	b.Helper()
	b.Ctl.Run("topic create expiring --partitions 1 --config retention.ms=1s")
	processtest.Must(b.T, processtest.ProduceNumbered(b.ctx, b.client, "expiring", 0, 1))
	processtest.Eventually(b.T, func() error {
		offsets, err := b.client.Admin().ListOffsets(b.ctx, "expiring", pulsemq.OffsetEarliest())
		if err != nil {
			return err
		}
		return cmp.Or(offsets[0].Err, processtest.Want(offsets[0].Offset == 1, "retention has removed nothing"))
	})
	b.Ctl.Run("topic delete expiring")
}
