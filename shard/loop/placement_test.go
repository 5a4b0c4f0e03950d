package loop

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

func TestPartitionsStayOnTheirShardsAcrossARestart(t *testing.T) {
	const shards, topics = 4, 32
	disks, config := memDisks{mem.New()}, testConfig(shards, 1)
	node, reactors := startNode(t, disks, config, nil)
	placed, offDefault := map[core.PartitionID]core.ShardID{}, 0
	for i := range topics {
		id := reactors[0].create(fmt.Sprint("t", i), 1).Partitions[0].ID
		if a := reactors[0].respond(reactors[0].produce(id, fmt.Sprint(id))); a.Err != nil {
			t.Fatal(a.Err)
		}
		if placed[id] = node.Views.Shards.Shard(id, shards); placed[id] != core.ShardOf(id, shards) {
			offDefault++
		}
	}
	if offDefault == 0 {
		t.Fatal("every partition is on its default shard, so the node has decided nothing")
	}
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}

	node, reactors = startNode(t, disks, config, nil)
	for id, want := range placed {
		if got := node.Views.Shards.Shard(id, shards); got != want {
			t.Errorf("partition %d is on shard %d, want %d", id, got, want)
		}
		if got := reactors[0].values(id); !slices.Equal(got, []string{fmt.Sprint(id)}) {
			t.Errorf("partition %d has the messages %q", id, got)
		}
	}
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
}
