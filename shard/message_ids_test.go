package shard_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestIDsOfAnIdlePartitionMakeRoomForOthers(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.MemoryBytes = 8000 })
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
	n.Settle()
	if a := n.ProduceAttributes(partitions[1].ID, ids...); a.Err != nil || a.Body != nil {
		t.Fatalf("after the window: %+v", a)
	}
	if s := n.Metadata().Snapshot().Partitions; s[0].IDs != 0 || s[0].Deduplicated != 60 ||
		s[1].IDs != 60 {
		t.Errorf("%+v", s)
	}
}

func TestBadAttributesAreRefused(t *testing.T) {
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
