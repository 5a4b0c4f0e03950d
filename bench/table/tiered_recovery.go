package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/sdk"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// histories returns a local retention, and the sizes of a short and a long log that have it.
func (t *Table) histories() (localBytes int64, sizes [2]int64) {
	long := max(t.FetchBytes/maintenanceShare, historyBytesMin)
	return localShare(long), [2]int64{long / historyFactor, long}
}

// createOffloaded creates a topic with one partition, and waits until it keeps only its local retention.
func (s *deployment) createOffloaded(ctx context.Context, name string, replicas uint16, localBytes, bytes int64) error {
	topic := pulsemq.TopicSpec{Name: name, Partitions: 1, Replicas: replicas, Config: tiered(localBytes)}
	if err := s.createFilled(ctx, topic, bytes); err != nil {
		return err
	}
	return s.awaitOffloaded(ctx, name, localBytes)
}

// measureAddReplica takes partitions from two replicas to three.
func measureAddReplica(ctx context.Context, t *Table, row *report.Row) error {
	bucket, err := os.MkdirTemp(t.Dir, "pulsebench-bucket-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(bucket)
	given := t.Settings
	defer func() { t.Settings = given }()
	t.Settings = slices.Concat([]string{"remote.url=" + bucket, offloadPromptly[1]}, given)
	return onCluster(func(ctx context.Context, t *Table, c *cluster, row *report.Row) error {
		s := &deployment{t, c.server(0), c.client.Admin()}
		localBytes, sizes := t.histories()
		topics := [...]string{t.newTopic(), t.newTopic(), t.newTopic()}
		for n, bytes := range sizes {
			if err := s.createOffloaded(ctx, topics[n], clusterNodes-1, localBytes, bytes); err != nil {
				return err
			}
		}
		untiered := pulsemq.TopicSpec{Name: topics[2], Partitions: 1, Replicas: clusterNodes - 1}
		if err := s.createFilled(ctx, untiered, sizes[1]); err != nil {
			return err
		}
		return t.repeat(row, func() (err error) {
			var took [len(topics)]time.Duration
			for n := 0; n < len(topics) && err == nil; n++ {
				if took[n], err = s.setReplicas(ctx, topics[n], clusterNodes); err == nil {
					_, err = s.setReplicas(ctx, topics[n], clusterNodes-1)
				}
			}
			recordHistories(row, took[0], took[1])
			row.Record("long history, untiered", report.UnitSeconds, took[2].Seconds())
			return err
		})
	})(ctx, t, row)
}

// setReplicas changes the replicas of a topic's only partition, and returns how long it took until
// all of them were in sync.
func (s *deployment) setReplicas(ctx context.Context, topic string, replicas uint16) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, backgroundMax)
	defer cancel()
	began := time.Now()
	if _, err := s.admin.AlterCluster(ctx, pulsemq.SetReplicas(topic, replicas)); err != nil {
		return 0, err
	}
	for ; ; time.Sleep(tieredPoll) {
		partitions, err := s.admin.DescribeReplicas(ctx)
		if err != nil {
			return 0, fmt.Errorf("wait for the replicas: %w", err)
		}
		if slices.ContainsFunc(partitions, func(p pulsemq.PartitionReplicas) bool {
			return p.Topic == topic && len(p.Followers) == int(replicas)-1 && len(p.InSync()) == int(replicas)
		}) {
			took := time.Since(began)
			_, err = sdk.Settled(ctx, s.admin)
			return took, err
		}
	}
}

// measureRestore restores two brokers whose only topics differ in the length of their history.
func measureRestore(ctx context.Context, t *Table, row *report.Row) error {
	dir, err := os.MkdirTemp(t.Dir, "pulsebench-restore-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	bucket := []string{"--set", "remote.url=" + dir}
	localBytes, sizes := t.histories()
	var sources [len(sizes)]restoreSource
	for n, bytes := range sizes {
		err := t.onDeployment(ctx, bucket, func(s *deployment) (err error) {
			if err = s.createOffloaded(ctx, historyTopic, 1, localBytes, bytes); err == nil {
				sources[n], err = describeSource(ctx, s.server.Address)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return t.repeat(row, func() error {
		short, shortErr := t.restore(ctx, sources[0], with(t.BrokerArguments(), bucket...))
		long, longErr := t.restore(ctx, sources[1], with(t.BrokerArguments(), bucket...))
		recordHistories(row, short, long)
		return cmp.Or(shortErr, longErr)
	})
}

// restoreSource is a broker's cluster ID and the end offset of its historyTopic.
type restoreSource struct {
	cluster string
	end     int64
}

func describeSource(ctx context.Context, address string) (restoreSource, error) {
	topic, err := load.OpenTopic(ctx, address, core.Version, load.TopicSpec{Name: historyTopic})
	if err != nil {
		return restoreSource{}, err
	}
	ends, err := topic.Offsets(ctx, core.Version, proto.OffsetKindLatest)
	if err != nil {
		return restoreSource{}, err
	}
	return restoreSource{topic.Hello.ClusterID, ends[0]}, nil
}

// restore returns the time from the restore command until the new broker serves the topic.
func (t *Table) restore(ctx context.Context, source restoreSource, arguments []string) (time.Duration, error) {
	dir, err := os.MkdirTemp(t.Dir, "pulsebench-broker-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	if err := t.awaitQuietDisk(ctx, dir); err != nil {
		return 0, err
	}
	arguments = with(arguments, "--data-dir", filepath.Join(dir, "data"))
	command := exec.CommandContext(ctx, t.Program, with([]string{"remote", "restore", source.cluster, "--execute", "--rehearsal"}, arguments...)...)
	command.Env = process.Environment()
	began := time.Now()
	if out, err := command.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("pulsemq remote restore: %w: %s", err, out)
	}
	broker, err := process.Start(t.Program, filepath.Join(dir, "log"),
		with(arguments, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0")...)
	if err != nil {
		return 0, err
	}
	defer broker.Destroy()
	restored, err := describeSource(ctx, broker.Address)
	if err == nil && restored.end != source.end {
		err = fmt.Errorf("the restored topic ends at offset %d instead of %d", restored.end, source.end)
	}
	took := time.Since(began)
	return took, errors.Join(err, broker.Terminate())
}

func recordHistories(row *report.Row, short, long time.Duration) {
	row.Record(figureOfShortHistory, report.UnitShare, long.Seconds()/short.Seconds())
	row.Record("short history", report.UnitSeconds, short.Seconds())
	row.Record("long history", report.UnitSeconds, long.Seconds())
}
