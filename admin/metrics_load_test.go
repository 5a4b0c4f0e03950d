package admin

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard"
)

func loadedShard(number core.ShardID, load float64, busiest ...shard.PartitionLoad) ShardSource {
	return shardOf(func(s *shard.Snapshot) { s.Shard, s.Load, s.Busiest = number, load, busiest })
}

func TestLoadMetricsNameOnlyBusyPartitions(t *testing.T) {
	shards := []ShardSource{loadedShard(0, 0), loadedShard(1, 0.5,
		shard.PartitionLoad{Topic: "orders", Number: 3, Load: 0.25}, shard.PartitionLoad{Topic: "quiet", Load: 0.001})}
	want := map[string]float64{`pulsemq_shard_load{shard="0"}`: 0, `pulsemq_shard_load{shard="1"}`: 0.5}
	for _, perTopic := range []bool{false, true} {
		if perTopic {
			want[`pulsemq_shard_partition_load{shard="1",topic="orders",partition="3"}`] = 0.25
		}
		var page bytes.Buffer
		if err := NewMetrics(MetricsOptions{Shards: shards, PerTopic: perTopic}).Write(&page); err != nil {
			t.Fatal(err)
		}
		got := parsePage(t, page.Bytes())
		maps.DeleteFunc(got, func(series string, _ float64) bool { return !strings.Contains(series, "_load{") })
		if !maps.Equal(got, want) {
			t.Errorf("metrics.per-topic=%v: got %v, want %v", perTopic, got, want)
		}
	}
}

// loadedNode is a node whose shards' loads a test chooses.
type loadedNode struct {
	*Monitor
	now time.Duration
}

func newLoadedNode(id core.NodeID) *loadedNode {
	n := &loadedNode{Monitor: NewMonitor()}
	n.Config = &core.Config{}
	n.Config.Broker.NodeID = id
	return n
}

// run samples the shards for some time, and returns the node's status.
func (n *loadedNode) run(d time.Duration, shards ...ShardSource) report.Status {
	n.Metrics = NewMetrics(MetricsOptions{Shards: shards, PerTopic: true})
	for end := n.now + d; n.now < end; {
		n.now += 10 * time.Second
		n.page.beginSample()
		n.Metrics.fill(n.page, time.Now())
		record(n.history, n.now, n.page.values)
	}
	return n.status()
}

func TestASaturatedShardIsNamedWithItsBusiestPartition(t *testing.T) {
	orders := shard.PartitionLoad{Topic: "orders", Number: 3, Leader: true, Load: 0.8}
	emails := shard.PartitionLoad{Topic: "emails", Load: 0.1}
	busy, saturated := loadedShard(0, 0.8, emails), loadedShard(1, 0.97, orders, emails)
	other := newLoadedNode(1).run(time.Hour, busy, loadedShard(1, 0.8, orders))
	n := newLoadedNode(2)
	expect := func(when string, status report.Status, want string) {
		t.Helper()
		got := ""
		for _, f := range alert.Judge([]report.Status{other, status}) {
			got += fmt.Sprintf("%s: %s", f.Summary, f.Detail)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
	const prefix = "A shard on node 2 is saturated: a shard has been more than 90% busy for 5 minutes: "
	const cause = "shard 1 is at 97%, and its busiest partition is orders/3 at 80%"
	expect("after 4 minutes", n.run(4*time.Minute, busy, saturated), "")
	expect("after 6 minutes", n.run(2*time.Minute, busy, saturated), prefix+cause)
	expect("when another shard has a burst", n.run(time.Minute, loadedShard(0, 1), saturated), prefix+cause)
	expect("after the load has dropped", n.run(10*time.Second, busy, loadedShard(1, 0.5, orders)), "")
	expect("with five saturated shards",
		n.run(6*time.Minute, loadedShard(0, 1, emails), saturated, loadedShard(2, 1), loadedShard(3, 1), loadedShard(4, 1)),
		prefix+"shard 0 is at 100%, and its busiest partition is emails/0 (follower) at 10%; "+cause+"; shard 2 is at 100%; and 2 more")
}
