package table

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/pulsemq/pulsemq/bench/fakes3"
	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	// tieredRowsName stands for all of tieredRows.
	tieredRowsName = "tiered"

	tieredPartitions = 4
	historyTopic     = "pulsebench-history"

	// historyFactor is how many times larger an offloaded log is than its local retention.
	historyFactor = 100
	// historyBytesMin is the size of the smallest partition of which most is offloaded.
	historyBytesMin = 8 << 20

	// tieredPoll is the time between two checks of a condition whose wait is measured.
	tieredPoll = 10 * time.Millisecond
)

// offloadPromptly makes a broker apply the local retention right after an upload.
var offloadPromptly = []string{"--set", "storage.retention-interval=200ms"}

// tieredRows returns the rows that measure tiered storage.
func tieredRows() []Row {
	const producer = "p99 of a producer at a tenth of its highest rate, "
	rows := []Row{
		{Name: "tiered-upload", workload: "256 B x 1000 per batch, `sync`, until everything is in the bucket",
			measure: measureUpload},
		{Name: "tiered-replay", workload: "one consumer reads an offloaded log, compared with a local one",
			measure: measureReplay},
		{Name: "tiered-distant", workload: "one consumer reads one partition from S3 at 30 ms and 80 MiB/s per connection",
			measure: measureDistantReplay},
		{Name: "tiered-latency", workload: producer + "with uploads and a replay from the bucket at that rate",
			measure: measureTieredLatency},
		{Name: "tiered-outage", workload: producer + "with a hung bucket and 100 consumers that wait for it",
			measure: measureOutageLatency},
		{Name: "tiered-replica", workload: "time to add a replica, with 100 times the history",
			measure: withStableLeaders(measureAddReplica)},
		{Name: "tiered-restore", workload: "time to restore a broker from the bucket, with 100 times the history",
			measure: measureRestore},
	}
	for i := range rows {
		rows[i].ownBroker = true
	}
	return rows
}

// deployment is a broker or a cluster, with a client for administration.
type deployment struct {
	*Table
	server *host.Server
	admin  *pulsemq.Admin
}

// onDeployment runs a function against a new broker.
func (t *Table) onDeployment(ctx context.Context, arguments []string, do func(*deployment) error) error {
	return t.withClient(ctx, with(offloadPromptly, arguments...), func(broker *host.Server, client *pulsemq.Client) error {
		return do(&deployment{t, broker, client.Admin()})
	})
}

// onFakeS3 is like onDeployment, for a broker whose bucket is in this process.
func (t *Table) onFakeS3(ctx context.Context, speed fakes3.Speed, do func(*deployment, *fakes3.Server) error) error {
	dir, err := os.MkdirTemp(t.Dir, "pulsebench-s3-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	bucket, err := fakes3.Start(dir, speed)
	if err != nil {
		return err
	}
	defer bucket.Close()
	return t.onDeployment(ctx, bucket.Arguments(), func(s *deployment) error { return do(s, bucket) })
}

// tieredDefaults are the settings of a topic that is uploaded, but not offloaded during a run.
var tieredDefaults = map[string]string{"remote.storage.enable": "true"}

// tiered returns the settings of a tiered topic with a local retention.
func tiered(localBytes int64) map[string]string {
	return map[string]string{"remote.storage.enable": "true", "local.retention.bytes": number(localBytes)}
}

// create creates a topic, and waits until it has leaders and, if it is tiered, can upload.
func (s *deployment) create(ctx context.Context, topic pulsemq.TopicSpec) error {
	if _, err := s.admin.CreateTopic(ctx, topic); err != nil {
		return err
	}
	if _, err := s.admin.AwaitLeaders(ctx, topic.Name); err != nil || topic.Config == nil {
		return err
	}
	return s.await(ctx, topic.Name, "the first restore point", func(p *pulsemq.RemotePartition) bool {
		return p.RestorePointMs > 0
	})
}

// filling returns a run that produces a number of bytes in large batches.
func (s *deployment) filling(topic string, bytes int64) runSpec {
	return runSpec{server: s.server, keep: true, countOnly: true, args: []string{"produce", "--topic=" + topic,
		"--record-size=256", "--batch-records=1000", "--connections=4", "--in-flight=8",
		"--records=" + number(bytes/fetchRecordBytes)}}
}

// createFilled creates a topic with a number of bytes. If it is tiered, they are then in the bucket.
func (s *deployment) createFilled(ctx context.Context, topic pulsemq.TopicSpec, bytes int64) error {
	if err := s.create(ctx, topic); err != nil {
		return err
	}
	if _, err := s.measure(ctx, s.filling(topic.Name, bytes)); err != nil || topic.Config == nil {
		return err
	}
	return s.flush(ctx, topic.Name)
}

// createHistory creates historyTopic with a number of bytes, and waits until nearly all are offloaded.
func (s *deployment) createHistory(ctx context.Context, partitions uint32, bytes int64) error {
	each := max(bytes/int64(partitions), historyBytesMin)
	topic := pulsemq.TopicSpec{Name: historyTopic, Partitions: partitions, Config: tiered(localShare(each))}
	if err := s.createFilled(ctx, topic, each*int64(partitions)); err != nil {
		return err
	}
	return s.awaitOffloaded(ctx, historyTopic, localShare(each))
}

// localShare returns the local retention for a partition of a size.
func localShare(bytes int64) int64 { return max(bytes/historyFactor, 1<<20) }

// awaitOffloaded waits until the partitions keep no more than their local retention allows.
func (s *deployment) awaitOffloaded(ctx context.Context, topic string, localBytes int64) error {
	// Only whole segments are offloaded, and a restore point holds the last MiB in place of an object.
	limit := uint64(2*localBytes + 3<<20)
	return s.await(ctx, topic, "offloading", func(p *pulsemq.RemotePartition) bool { return p.LocalBytes <= limit })
}

// flush returns when a restore would lose nothing of a topic.
func (s *deployment) flush(ctx context.Context, topic string) error {
	asked, err := s.admin.FlushRemote(ctx, topic)
	if err != nil {
		return err
	}
	for _, p := range asked[0].Partitions {
		if p.Err != nil {
			return fmt.Errorf("flush partition %d: %w", p.Partition, p.Err)
		}
	}
	return s.await(ctx, topic, "the uploads", func(p *pulsemq.RemotePartition) bool {
		return p.RestorePointIndex >= asked[0].Partitions[p.Partition].Index
	})
}

// await waits until all of a topic's partitions meet a condition.
func (s *deployment) await(ctx context.Context, topic, what string, met func(*pulsemq.RemotePartition) bool) error {
	ctx, cancel := context.WithTimeout(ctx, backgroundMax)
	defer cancel()
	for ; ; time.Sleep(tieredPoll) {
		topics, err := s.admin.DescribeRemote(ctx, topic)
		if err != nil {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
		all := len(topics) > 0
		for i := 0; all && i < len(topics[0].Partitions); i++ {
			p := &topics[0].Partitions[i]
			all = p.Err == nil && met(p)
		}
		if all {
			return nil
		}
	}
}

// requests returns the number of requests that a broker has sent to its bucket.
func requests(ctx context.Context, broker *host.Server) (float64, error) {
	page, err := host.ReadPage(ctx, broker.Admin)
	return page["pulsemq_remote_requests_total"], err
}

// gibibytes returns the size of a run's records.
func gibibytes(r *report.Result) float64 { return float64(r.Records) * fetchRecordBytes / (1 << 30) }
