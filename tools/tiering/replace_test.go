package tiering

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

func TestReplacedNodeCopiesOnlyTheLocalTail(t *testing.T) {
	const (
		localBytes = 1 << 20
		history    = 100 * localBytes / processtest.RecordBytes
		end        = history + localBytes/2/processtest.RecordBytes
		// A flush leaves up to 1 MiB out of the objects, and half as much is produced after it.
		tailBytesMax = 2 * localBytes
	)
	s := newSite(t)
	c := s.newCluster("--set", "storage.retention-interval=100ms")
	s.must(c.Start())
	ctx, cancel := context.WithTimeout(t.Context(), 2*commandWait)
	defer cancel()
	client, err := pulsemq.Connect(ctx, s.brokers)
	s.must(err)
	defer client.Close()
	s.ctl(fmt.Sprint("topic create events --partitions 1 --replicas 3 --config local.retention.bytes=",
		localBytes, tieredFlag))
	s.must(processtest.ProduceNumbered(ctx, client, "events", 0, history))
	s.ctl("remote flush --wait")
	for _, n := range c.Nodes {
		s.await(func() error {
			if offloaded := s.metric(n, "pulsemq_remote_offloaded_bytes_total"); offloaded < 90*localBytes {
				return fmt.Errorf("node %d has offloaded only %d bytes", n.ID, offloaded)
			}
			return nil
		})
	}

	// The lost node is the one that uploaded the history.
	n := c.Nodes[s.onlyPartition(client, "events").Leader-1]
	s.must(n.Kill())
	s.must(os.RemoveAll(n.Data))
	s.must(processtest.ProduceNumbered(ctx, client, "events", history, end))
	s.await(func() error {
		_, err := s.tryCtl(fmt.Sprint("cluster replace --execute ", n.ID))
		return err
	})
	s.must(c.Start(n))
	s.ctl("cluster health --exit-when-healthy")
	var p pulsemq.RemotePartition
	s.await(func() error {
		_, err := s.tryCtl(fmt.Sprint("cluster transfer-leader events 0 --to ", n.ID))
		if p = s.onlyPartition(client, "events"); int(p.Leader) != n.ID {
			return fmt.Errorf("node %d is the leader, want %d; the transfer returns %v", p.Leader, n.ID, err)
		}
		return nil
	})

	// Whatever the node has received, by a copy or by replication, is on its disk or was offloaded.
	copied := s.metric(n, "pulsemq_replica_copied_bytes_total")
	received := int64(p.LocalBytes) + s.metric(n, "pulsemq_remote_offloaded_bytes_total")
	downloaded := s.metric(n, "pulsemq_remote_transferred_bytes_total", `operation="get"`)
	t.Logf("of %d bytes, the new node has copied %d, received %d in all, and downloaded %d",
		p.TotalBytes, copied, received, downloaded)
	if p.TotalBytes < 100*localBytes || max(copied, received)+downloaded > tailBytesMax {
		t.Fatalf("want a topic of %d bytes, of which the node has at most %d", 100*localBytes, tailBytesMax)
	}

	_, err = processtest.ReadNumbered(ctx, client, "events", 0, end)
	s.must(err)
	s.await(func() error {
		if got := s.metric(n, "pulsemq_remote_transferred_bytes_total", `operation="get"`); got < 98*localBytes {
			return fmt.Errorf("the new node has downloaded only %d bytes, so it didn't serve the history", got)
		}
		return nil
	})

	// The new leader continues the manifest that it has copied.
	const more = end + 2*localBytes/processtest.RecordBytes
	s.must(processtest.ProduceNumbered(ctx, client, "events", end, more))
	s.ctl("remote flush --wait")
	s.ctl("remote verify events")
	_, err = processtest.ReadNumbered(ctx, client, "events", history-10, more)
	s.must(err)

	// Neither an offloaded head nor one that was never copied counts as missing from the disk.
	c.Destroy()
	for _, n := range c.Nodes {
		if out := s.ctl("debug verify " + n.Data); strings.Contains(out, "the first segment begins") {
			t.Errorf("pulsectl debug verify warns about node %d:\n%s", n.ID, out)
		}
	}
}

// onlyPartition waits until a topic's only partition has a leader, and describes it.
func (s *site) onlyPartition(client *pulsemq.Client, topic string) (p pulsemq.RemotePartition) {
	s.t.Helper()
	s.await(func() error {
		topics, err := client.Admin().DescribeRemote(s.t.Context(), topic)
		if err != nil || len(topics) == 0 {
			return fmt.Errorf("no node describes the topic %s: %v", topic, err)
		}
		p = topics[0].Partitions[0]
		return p.Err
	})
	return p
}

func (s *site) metric(n *process.Node, name string, labels ...string) int64 {
	s.t.Helper()
	var value float64
	s.await(func() (err error) {
		value, err = n.Metric(name, labels...)
		return err
	})
	return int64(value)
}
