package main

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// put sets a key to a value of its own, or deletes the key.
func (s *repairScene) put(key string, deletes bool) {
	s.t.Helper()
	record := proto.Record{Timestamp: s.Clock.Now() / 1e6, Key: []byte(key)}
	if !deletes {
		record.Value = bytes.Repeat([]byte{byte(1 + len(s.batches))}, s.valueBytes)
	}
	s.Builder.Reset(proto.CodecNone)
	s.AppendRecord(&record)
	b := s.BuildBatch()
	if s.batches = append(s.batches, b); s.try(s.produceRequest(b)) == nil {
		s.t.Fatalf("batch %d was not acknowledged (%v): %s", len(s.batches), s.Failed, s.Describe())
	}
}

// stores reports whether a replica's segments have a batch.
func (s *repairScene) stores(n *world.Node, offset int) bool {
	for _, name := range s.files(n, format.LogExtension) {
		b, err := format.ReadFile(n.Files, name, 32<<20)
		if s.must(err); bytes.Contains(b, s.batches[offset].Records()) {
			return true
		}
	}
	return false
}

// A follower misses a key's deletion, and compaction removes both the key and its tombstone. The follower then
// copies the log of a leader that is corrupt next to that key.
func TestACopyFromACorruptLeaderBringsBackNoDeletedKey(t *testing.T) {
	const corrupt, deleted, tombstone = 2, 3, 12
	settings := []proto.TopicConfig{{Key: "cleanup.policy", Value: "compact"}, {Key: "delete.retention.ms", Value: "200"},
		{Key: "max.compaction.lag.ms", Value: "5000"}}
	for _, intactDown := range []bool{false, true} {
		t.Run(fmt.Sprint("intactDown=", intactDown), func(t *testing.T) {
			withRepairSceneOn(t, 3, 3, settings, func(s *repairScene) {
				s.Plan.DiskFaults = true
				for i := range tombstone {
					s.put(fmt.Sprint(i), false)
				}
				s.Sleep(2e9)
				nodes := s.replicas()
				leader, intact, stale := nodes[0], nodes[1], nodes[2]
				s.stop(stale)
				s.put(fmt.Sprint(deleted), true)
				for range 12 {
					s.put("other", false)
					s.Sleep(20e9)
				}
				if s.stores(leader, deleted) || s.stores(leader, tombstone) || s.replicas()[0] != leader {
					t.Fatal("the leader has changed, or still has the key or its tombstone")
				}
				if intactDown {
					s.stop(intact)
				}
				s.corruptBatch(leader, corrupt)
				s.start(stale)
				if s.Sleep(90e9); s.count(world.CopiedReplica) == 0 {
					t.Fatalf("the follower has not copied the log: %s", s.Describe())
				}
				s.start(intact)
				s.Sleep(60e9)
				s.Await(world.HealTime, s.Settled)
				for _, n := range nodes {
					if !s.stores(n, corrupt) || s.stores(n, deleted) {
						t.Errorf("%v has the corrupt batch: %t, and the deleted key: %t", n, s.stores(n, corrupt), s.stores(n, deleted))
					}
				}
			})
		})
	}
}
