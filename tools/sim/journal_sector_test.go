package main

import (
	"bytes"
	"path"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// breakJournalSector kills the leader, and makes the sector with its last acknowledged batch unreadable.
func (s *repairScene) breakJournalSector() (*world.Node, *mem.Fault) {
	s.valueBytes = 100
	s.produce(3)
	n, sector := s.replicas()[0], &mem.Fault{Kind: core.DiskRead, Count: -1}
	n.Kill()
	for shard := range core.ShardID(n.Config.Broker.Shards) {
		dir := path.Dir(format.JournalPath(1, shard, 1))
		entries, err := n.Files.List(dir)
		s.must(err)
		for _, e := range entries {
			b, err := format.ReadFile(n.Files, path.Join(dir, e.Name), 32<<20)
			s.must(err)
			if at := int64(bytes.Index(b, s.batches[2].Records())); at >= 0 {
				sector.Path, sector.Start, sector.End = path.Join(dir, e.Name), at&^(core.DiskAlignment-1), at+1
			}
		}
	}
	s.Plan.DiskFaults, n.Rules = true, []*mem.Fault{sector}
	s.OnStart = append(s.OnStart, func(n *world.Node, _ *loop.StepOptions) {
		for _, rule := range n.Rules {
			n.Files.Inject(rule)
		}
	})
	if s.Sleep(1e9); n.State != world.NodeDown || !strings.Contains(n.StartErr.Error(), "pulsectl cluster replace") {
		s.t.Fatalf("%v is %v after the error %v, want it down with advice to replace it", n, n.State, n.StartErr)
	}
	n.KeptDown = true
	return n, sector
}

func TestANodeWithAnUnreadableJournalSectorCanBeReplaced(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		n, _ := s.breakJournalSector()
		s.Sleep(10e9)
		s.call(s.replicas()[0], &proto.AlterClusterRequest{Action: proto.ClusterActionReplace, NodeID: uint32(n.ID)})
		s.Sleep(10e9)
		n.Files, n.Rules = mem.New(), nil
		s.start(n)
		s.wait("three replicas", func() bool { return len(s.replicas()) == 3 })
		s.expectAll()
	})
}

// A node can't tell which partitions an unreadable sector has, so it must not start without it.
func TestAnUnreadableJournalSectorCanHaveTheOnlyCopyOfAMessage(t *testing.T) {
	for _, discard := range []bool{false, true} {
		withRepairScene(t, 1, func(s *repairScene) {
			n, sector := s.breakJournalSector()
			if s.Heal(); discard {
				s.must(fault.Overwrite(n.Files, sector.Path, int(sector.Start), format.ZeroBlock[:]...))
			}
			s.start(n)
			s.Sleep(5e9)
			got, _ := s.try(&proto.FetchRequest{TopicID: s.topic.ID, LeaderEpoch: -1, Offset: 2, LastEpoch: -1, MaxBytes: 1}).(*proto.FetchResponse)
			if kept := got != nil && bytes.HasSuffix(got.Batches, s.batches[2].Records()); kept == discard {
				t.Errorf("sector discarded: %t, message kept: %t", discard, kept)
			}
		})
	}
}
