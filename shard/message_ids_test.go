package shard_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestIDsOfAnIdlePartitionMakeRoomForOthers(t *testing.T) {
	n := shardtest.New(t, 1, memoryFor100IDs)
	partitions := n.Create("t", 2, "dedup.window.ms", "1m").Partitions
	ids := make([]proto.Attributes, 60) // of 100 that the shard has memory for
	for i := range ids {
		ids[i].ID = fmt.Append(nil, i)
	}
	for _, duplicates := range []bool{false, true} {
		if a := n.ProduceAttributes(partitions[0].ID, ids...); a.Err != nil ||
			(a.Body != nil) != duplicates {
			t.Fatalf("%+v", a)
		}
	}
	if a := n.ProduceAttributes(partitions[1].ID, ids...); a.Err == nil ||
		a.Err.Code != proto.CodeOverloaded {
		t.Fatalf("beyond the shard's memory: %+v", a)
	}
	n.Clock.Advance(61 * time.Second)
	n.RunUntilIdle()
	if a := n.ProduceAttributes(partitions[1].ID, ids...); a.Err != nil || a.Body != nil {
		t.Fatalf("after the window: %+v", a)
	}
	if s := n.Metadata().Snapshot().Partitions; s[0].IDs != 0 || s[0].Deduplicated != 60 ||
		s[1].IDs != 60 {
		t.Errorf("%+v", s)
	}
}

func TestIDsBorrowFromTheMemoryPool(t *testing.T) {
	const poolBytes = 1 << 20
	pool := memory.NewPool(memory.Plan{Pool: poolBytes, Overdraft: poolBytes / 8})
	n := shardtest.New(t, 1, shardtest.LimitState(poolBytes, pool))
	partition, other := n.Create("t", 1, "dedup.window.ms", "1m").Partitions[0].ID, pool.Budget(memory.Slabs)
	other.Set(poolBytes)
	if a := n.ProduceAttributes(partition, proto.Attributes{ID: []byte("a")}); a.Err != nil {
		t.Fatalf("an ID was rejected because others use the pool: %v", a.Err)
	}
	other.Set(0)
	counted := stateOf(n)
	if counted.MessageIDMemory == 0 || other.Limit() != poolBytes-counted.PartitionMemory-counted.MessageIDMemory {
		t.Fatalf("the pool has %d bytes left, and the state is %+v", other.Limit(), counted)
	}
	n.Clock.Advance(61 * time.Second)
	if counted = stateOf(n); other.Limit() != poolBytes-counted.PartitionMemory {
		t.Errorf("after the window, the pool has %d bytes left, and the state is %+v", other.Limit(), counted)
	}
}

func TestATopicLeavesRoomForTheIDsOfOthers(t *testing.T) {
	n := shardtest.New(t, 1, memoryFor100IDs)
	sent := 0
	fill := func(topic *core.Topic) (taken int) {
		for ; taken < 100; taken++ {
			sent++
			id := proto.Attributes{ID: fmt.Append(nil, sent)}
			// The batch is rejected immediately, although with producer.overload=delay other kinds
			// of overload would make it wait.
			if a := n.ProduceAttributes(topic.Partitions[sent%2].ID, id); a.Err != nil {
				shardtest.WantCode(t, a.Err, proto.CodeOverloaded)
				break
			}
		}
		return taken
	}
	greedy := n.Create("greedy", 2, "dedup.window.ms", "1d", "producer.overload", "delay")
	late := n.Create("late", 2, "dedup.window.ms", "2m", "producer.overload", "delay")
	for _, want := range [][2]int{{80, 16}, {0, 16}} {
		if got := [2]int{fill(greedy), fill(late)}; got != want {
			t.Errorf("they take %v of 100 ids, want %v", got, want)
		}
		n.Clock.Advance(3 * time.Minute)
		n.RunUntilIdle()
	}
}

func TestATopicThatRemembersIDsGrowsOnlyWithConfirmation(t *testing.T) {
	for _, settings := range []string{"", "dedup.window.ms=1m"} {
		s := newHarmScene(t, settings)
		s.Defaults.Message.DedupWindow = time.Minute
		shardtest.PowerLoss(s.Node) // defaults are read at startup
		if s.View.TopicByName("jobs").Config.Message.DedupWindow == 0 && s.Service().State().Clustered() {
			continue // a cluster's defaults never change
		}
		s.wantHarm("partitions=2", "")
		s.ProduceAttributes(s.id, proto.Attributes{ID: []byte("a")}, proto.Attributes{ID: []byte("b")})
		s.wantHarm("partitions=3", "stop dropping duplicates of up to 2 recent messages")
		s.Clock.Advance(2 * time.Minute)
		s.RunUntilIdle()
		s.wantHarm("partitions=4", "")
	}
}

func TestBadAttributesAreRejected(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	for _, bad := range []proto.Attributes{{Priority: proto.PriorityMax + 1}, {ExpiresAt: -1},
		{Delay: 1}} {
		if a := n.ProduceAttributes(id, proto.Attributes{}, bad); a.Err == nil ||
			a.Err.Code != proto.CodeInvalidRequest {
			t.Errorf("%+v: %+v", bad, a)
		}
	}
}

func memoryFor100IDs(o *port.Options) {
	o.MemoryBytes = 8000
	if shardtest.Clustered() { // a leader keeps two copies of each ID
		o.MemoryBytes *= 2
	}
}

func TestIDsExpireDuringDowntimeThatRetentionDoesNotCount(t *testing.T) {
	for _, c := range []struct {
		name        string
		down, wrong time.Duration // the clock is wrong only during startup
		duplicate   bool
	}{
		{"an unsynchronized clock", 4 * time.Hour, 0, false},
		{"an unsynchronized clock, within the window", 2 * time.Hour, 0, true},
		{"a clock that was reset", 4 * time.Hour, -3650 * core.Day, false},
		{"a clock that was reset, within the window", 2 * time.Hour, -3650 * core.Day, true},
	} {
		n := shardtest.New(t, 1)
		partition, id := n.Create("t", 1, "dedup.window.ms", "3h").Partitions[0].ID, proto.Attributes{ID: []byte("a")}
		n.ProduceAttributes(partition, id)
		n.Stop()
		n.Clock.Wall += int64(c.down + c.wrong)
		shardtest.PowerLoss(n)
		n.Clock.Wall -= int64(c.wrong)
		n.Clock.Advance(time.Second)
		n.RunUntilIdle()
		if a := n.ProduceAttributes(partition, id); a.Err != nil || (a.Body != nil) != c.duplicate {
			t.Errorf("%s: got the duplicates %+v and the error %v, want a duplicate: %v", c.name, a.Body, a.Err, c.duplicate)
		}
	}
}
