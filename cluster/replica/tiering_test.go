package replica

import (
	"errors"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// upload makes the log tiered, and commits a manifest that covers all of it.
func (s *stored) upload(localBytes int64) {
	for _, n := range s.nodes {
		n.store.SetOptions(n.log, segment.LogOptions{Durability: core.DurabilitySync, SegmentBytes: 1 << 20,
			Tiered: true, LocalRetentionNanos: -1, LocalRetentionBytes: localBytes})
	}
	s.commitManifest(0)
}

func (s *stored) commitManifest(missingNext core.Offset) {
	leader := s.nodes[0]
	m := object.Manifest{Offloads: true, MissingNext: missingNext}
	m.Add(object.Entry{Cluster: "c", Name: object.Name{Next: leader.log.EndOffset()}, Size: object.HeaderBytes + 1},
		leader.log.LastIndex(), object.Paging{})
	appender := leader.Replica()
	index, err := appender.AppendControl(format.FrameManifest, m.Append(nil), core.DurabilitySync)
	s.must(err)
	s.until("the manifest", func() bool { return leader.log.AppliedIndex() >= index })
}

func (s *stored) wantTailCopied(start core.Offset) {
	s.t.Helper()
	s.until("the copy", s.same)
	n := s.nodes[1]
	tail := uint64(n.log.EndOffset()-start) * uint64(len(storedValue(0)))
	if got := n.store.Stats(); got.Copies != 1 || got.CopiedBytes > tail+4096 ||
		n.log.StartOffset() != 0 || n.log.LocalStart() != start || len(n.corruptRanges()) > 0 {
		s.t.Fatalf("after %d copies of %d bytes, the log starts at %d and locally at %d; want one of %d bytes, 0 and %d",
			got.Copies, got.CopiedBytes, n.log.StartOffset(), n.log.LocalStart(), tail, start)
	}
	s.produce(1)
	s.until("replication after the copy", s.same)
}

// The leader still has every entry, so it could also send them all.
func TestEmptyFollowerCopiesOnlyWhatIsNotUploaded(t *testing.T) {
	s := newStored(t, Voters{1})
	s.produce(20)
	s.upload(-1)
	s.produce(2)
	s.planLearner()
	s.wantTailCopied(20)
}

func TestReplicaThatIsInstallingACopyCanBecomeTheLeader(t *testing.T) {
	s := newStored(t, Voters{1})
	s.produce(20)
	s.upload(-1)
	s.produce(2)
	s.planLearner()
	n := s.nodes[1]
	n.holdsJobs = func() (installing bool) {
		n.store.ReadPiece(n.log, 0, 1, nil, func(_ *transfer.Piece, err error) { installing = errors.Is(err, segment.ErrStoreBusy) })
		return installing
	}
	s.until("the start of the installation", n.holdsJobs)
	for _, r := range s.replicators {
		r.ApplyLeaderAssignment(0, LeaderAssignment{Epoch: 2, Leader: 2, Voters: Voters{1, 2}, Base: Voters{1}})
	}
	s.until("the old leader's promise", func() bool { return n.partition().followers[0].responded })
	n.holdsJobs = nil
	s.until("the new epoch's first entry on the old leader", func() bool { return s.nodes[0].Last().Term == 2 })
}

func TestLaggingFollowerCopiesPastOffloadedEntries(t *testing.T) {
	s := newStored(t, Voters{1})
	leader := s.nodes[0]
	s.planLearner()
	s.produce(2)
	s.until("replication", s.same)
	s.disconnect()
	s.produce(20)
	s.upload(2 << 20)
	s.produce(2)
	s.until("offloading", func() bool { return leader.log.LocalStart() > 2 })
	leader.replicator.Connected(2, 1)
	s.wantTailCopied(22)
}

// The follower can't see the bucket, so it doesn't offload the corrupt segment by itself.
func TestRepairOfATieredReplicaCopiesOnlyTheTail(t *testing.T) {
	s := newStored(t, Voters{1, 2})
	follower := s.nodes[1]
	follower.bucketHidden = true
	s.produce(12)
	s.upload(-1)
	s.produce(2)
	s.hurt(follower, 2)
	s.until("the repair", func() bool { return len(follower.corruptRanges()) == 0 })
	s.wantTailCopied(12)
}

// The follower's disk filled up during an outage of the bucket, so it can't get the manifest.
func TestFullFollowerIsReplacedOnceItsRecordsAreUploaded(t *testing.T) {
	s := newStored(t, Voters{1})
	follower := s.nodes[1]
	s.planLearner()
	s.produce(12)
	s.until("replication", s.same)
	s.fill(follower)
	s.produce(2)
	s.silent, follower.bucketHidden = false, true
	s.upload(-1)
	if s.pass(3e9); strings.Contains(s.heard(), "outdated") {
		t.Fatal("a follower that can't see the bucket has given up its records")
	}
	follower.bucketHidden = false
	s.until("the replacement", func() bool { return strings.Contains(s.heard(), "outdated") })
}

func TestFullFollowerKeepsRecordsThatAreMissingFromTheBucket(t *testing.T) {
	s := newStored(t, Voters{1})
	leader, follower := s.nodes[0], s.nodes[1]
	follower.bucketHidden = true
	s.planLearner()
	s.produce(20)
	s.until("replication", s.same)
	s.upload(2 << 20)
	s.produce(2)
	s.until("offloading", func() bool { return leader.log.LocalStart() > 2 })
	s.commitManifest(2)
	s.until("the follower's manifest", follower.log.HasMissingRecords)
	s.silent, follower.bucketHidden = false, false
	s.pass(3e9)
	s.fill(follower)
	s.produce(2)
	if s.pass(3e9); strings.Contains(s.heard(), "outdated") || follower.log.LocalStart() != 0 {
		t.Fatal("the follower has given up records that only it has")
	}
}
