package tiering

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestReplacedNodeCopiesOnlyTheLocalTail(t *testing.T) {
	const (
		localBytes = 1 << 20
		history    = 100 * localBytes / processtest.RecordBytes
		end        = history + localBytes/2/processtest.RecordBytes
		// A flush leaves up to 1 MiB out of the objects, and half as much is produced after it.
		tailBytesMax = 2 * localBytes
	)
	t.Parallel()
	s := newFixture(t)
	c := s.newCluster("storage.retention-interval=100ms")
	c.Start()
	client := c.Connect()
	s.ctl.Run(fmt.Sprint("topic create events --partitions 1 --replicas 3 --config local.retention.bytes=",
		localBytes, tieredFlag))
	processtest.Must(s.t, processtest.ProduceNumbered(processtest.Context(t), client, "events", 0, history))
	s.ctl.Run("remote flush --wait")
	topic, err := client.Admin().DescribeTopic(processtest.Context(t), "events")
	processtest.Must(s.t, err)
	for _, n := range c.Nodes {
		s.awaitLocalStart(n, topic.ID, history*9/10)
	}

	// The lost node is the one that uploaded the history.
	n := c.Nodes[s.onlyPartition(client, "events").Leader-1]
	n.Crash()
	processtest.Must(s.t, os.RemoveAll(n.Data))
	processtest.Must(s.t, processtest.ProduceNumbered(processtest.Context(t), client, "events", history, end))
	c.AwaitDown(n)
	s.ctl.Run(fmt.Sprint("cluster replace --execute ", n.ID))
	n.Start()
	s.ctl.Run("cluster health --exit-when-healthy")
	s.ctl.Run(fmt.Sprint("cluster transfer-leader events 0 --to ", n.ID))
	p := s.onlyPartition(client, "events")
	if int(p.Leader) != n.ID {
		t.Fatalf("node %d is the leader, want %d", p.Leader, n.ID)
	}

	// Whatever the node has received, by a copy or by replication, is on its disk or was offloaded.
	copied := n.Sum("pulsemq_replica_copied_bytes_total")
	received := float64(p.LocalBytes) + n.Sum("pulsemq_remote_offloaded_bytes_total")
	downloaded := n.Sum("pulsemq_remote_transferred_bytes_total", `operation="get"`)
	t.Logf("of %d bytes, the new node has copied %.0f, received %.0f in all, and downloaded %.0f",
		p.TotalBytes, copied, received, downloaded)
	if p.TotalBytes < 100*localBytes || max(copied, received)+downloaded > tailBytesMax {
		t.Fatalf("want a topic of %d bytes, of which the node has at most %d", 100*localBytes, tailBytesMax)
	}

	_, err = processtest.ReadNumbered(processtest.Context(t), client, "events", 0, end)
	processtest.Must(s.t, err)
	n.AwaitMetric(98*localBytes, "pulsemq_remote_transferred_bytes_total", `operation="get"`) // it served the history

	// The new leader continues the manifest that it has copied.
	const more = end + 2*localBytes/processtest.RecordBytes
	processtest.Must(s.t, processtest.ProduceNumbered(processtest.Context(t), client, "events", end, more))
	s.ctl.Run("remote flush --wait")
	s.ctl.Run("remote verify events")
	_, err = processtest.ReadNumbered(processtest.Context(t), client, "events", history-10, more)
	processtest.Must(s.t, err)

	// Neither an offloaded head nor one that was never copied counts as missing from the disk.
	c.Destroy()
	for _, n := range c.Nodes {
		if out := s.ctl.Run("debug verify " + n.Data); strings.Contains(out, "the first segment begins") {
			t.Errorf("pulsectl debug verify warns about node %d:\n%s", n.ID, out)
		}
	}
}

// awaitLocalStart waits until a node's oldest segment of partition 0 starts at or after an offset. The metric
// of offloaded bytes can't show that: a follower that falls behind gets a copy, which skips what is in the bucket.
func (s *fixture) awaitLocalStart(n *processtest.Node, topic pulsemq.TopicID, offset int) {
	s.t.Helper()
	processtest.Eventually(s.t, func() error {
		segments, err := filepath.Glob(filepath.Join(n.Data, "topics", topic.String(), "0", "*.log"))
		if err != nil {
			return err
		}
		return processtest.Want(len(segments) > 0 && filepath.Base(segments[0]) >= fmt.Sprintf("%020d", offset),
			"node %d has the segments %q, want only segments from offset %d", n.ID, segments, offset)
	})
}

// onlyPartition describes a topic's only partition.
func (s *fixture) onlyPartition(client *pulsemq.Client, topic string) pulsemq.RemotePartition {
	s.t.Helper()
	topics, err := client.Admin().DescribeRemote(processtest.Context(s.t), topic)
	processtest.Must(s.t, err)
	processtest.Must(s.t, topics[0].Partitions[0].Err)
	return topics[0].Partitions[0]
}
