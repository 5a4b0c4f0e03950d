package main

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// moveScene is a partition with one replica, whose messages are only on its disk.
type moveScene struct {
	*repairScene
	from, to *world.Node
	logStart int
}

// withMoveScenes runs a test on a log that a new replica reads entry by entry, and on a trimmed one that it
// must copy.
func withMoveScenes(t *testing.T, test func(*moveScene)) {
	for _, start := range []int{0, 12} {
		t.Run(fmt.Sprint("start=", start), func(t *testing.T) {
			withRepairScene(t, 1, func(scene *repairScene) {
				s := &moveScene{repairScene: scene, logStart: start}
				s.produce(45)
				s.from = s.replicas()[0]
				s.to = s.Nodes[int(s.from.ID)%len(s.Nodes)]
				if start > 0 {
					s.call(s.from, &proto.DeleteRecordsRequest{TopicID: s.topic.ID, LeaderEpoch: -1,
						BeforeOffset: int64(start), TimeoutMs: 5000})
					s.Sleep(10e9)
				}
				s.stop(s.from)
				s.start(s.from)
				s.produce(1)
				s.Plan.DiskFaults = true
				test(s)
			})
		})
	}
}

func (s *moveScene) move() {
	s.call(s.to, &proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: s.topic.Name,
		Replicas: []uint32{uint32(s.to.ID)}})
}

func (s *moveScene) moved() bool { return slices.Equal(s.replicas(), []*world.Node{s.to}) }

// locate returns the segment and the position of a block inside a batch.
func (s *moveScene) locate(offset int) (name string, block int64) {
	for _, name := range s.files(s.from, format.LogExtension) {
		b, err := format.ReadFile(s.from.Files, name, 32<<20)
		s.must(err)
		if at := bytes.Index(b, s.batches[offset].Records()); at >= 0 {
			return name, format.AlignUp(int64(at) + 8<<10)
		}
	}
	s.t.Fatalf("no segment has offset %d", offset)
	return "", 0
}

// expectMoved waits for the move, and checks that the new replica has all batches but the lost ones.
func (s *moveScene) expectMoved(lost ...int) {
	s.t.Helper()
	if !s.Until(s.Clock.Elapsed+90e9, s.moved) {
		s.t.Fatalf("the move has not finished (%v): %s", s.Failed, s.Describe())
	}
	s.Sleep(2e9)
	for offset := s.logStart; offset < len(s.batches); offset++ {
		if has, want := s.has(offset), !slices.Contains(lost, offset); has != want {
			s.t.Errorf("the new replica has offset %d: %t, want %t", offset, has, want)
		}
	}
	if got := s.count("a partition is moving without"); got != min(len(lost), 1) {
		s.t.Errorf("%d lines report a loss, and the lost offsets are %v", got, lost)
	}
}

func TestAMoveWaitsForTheEndOfAReadOutage(t *testing.T) {
	for name, fault := range map[string]func(segment string, block int64) mem.Fault{
		"all segments": func(string, int64) mem.Fault { return mem.Fault{Path: "topics/*.log"} },
		"one segment":  func(segment string, _ int64) mem.Fault { return mem.Fault{Path: segment} },
		"a stripe": func(segment string, block int64) mem.Fault {
			return mem.Fault{Path: segment, Start: block, End: block + 80<<10}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withMoveScenes(t, func(s *moveScene) {
				f := fault(s.locate(24))
				f.Kind, f.Count = core.DiskRead, -1
				s.Inject(s.from, &f)
				s.move()
				if s.Sleep(45e9); s.moved() || f.Hits() == 0 || s.count("a disk read failed") == 0 {
					s.t.Errorf("after %d read errors, the move has finished: %t, and %d lines report them", f.Hits(),
						s.moved(), s.count("a disk read failed"))
				}
				s.from.Files.ClearFaults()
				s.expectMoved()
			})
		})
	}
}

func TestAMoveLosesOnlyTheMessagesInBadSectors(t *testing.T) {
	withMoveScenes(t, func(s *moveScene) {
		lost := []int{24, 27, 44}
		var faults []*mem.Fault
		for _, offset := range lost {
			segment, block := s.locate(offset)
			faults = append(faults, &mem.Fault{Kind: core.DiskRead, Path: segment, Count: -1, Start: block, End: block + 512})
		}
		for _, f := range faults {
			s.Inject(s.from, f)
		}
		s.move()
		if s.Sleep(15e9); s.moved() {
			s.t.Error("the move has finished before the bad sectors were confirmed")
		}
		s.expectMoved(lost...)
		s.from.Files.ClearFaults()
		for _, offset := range lost {
			if !s.quarantined(offset) {
				s.t.Errorf("offset %d is readable again, but the old replica has not kept it", offset)
			}
		}
	})
}

// quarantined reports whether a batch can be exported from the old replica's quarantine.
func (s *moveScene) quarantined(offset int) (found bool) {
	id, files := s.NewestView().TopicByName(s.topic.Name).Partitions[0].ID, s.from.Files.Kill(0)
	dirs, err := files.List(datadir.QuarantineDir)
	s.must(format.IgnoreMissing(err))
	for _, dir := range dirs {
		o := inspect.ExportOptions{Partition: id, Quarantined: path.Join(datadir.QuarantineDir, dir.Name)}
		_, err := inspect.Export(files, files, o, func(b proto.Batch) error {
			found = found || bytes.Equal(b.Records(), s.batches[offset].Records())
			return nil
		})
		s.must(err)
	}
	return found
}

func TestAMoveLosesOnlyCorruptMessages(t *testing.T) {
	withMoveScenes(t, func(s *moveScene) {
		lost := []int{24, 25, 44}
		for _, offset := range lost {
			s.corruptBatch(s.from, offset)
		}
		s.move()
		if s.expectMoved(lost...); s.count("quarantining") > 0 {
			s.t.Error("a segment was quarantined, although it is proven corrupt")
		}
	})
}

func TestAMoveLosesOnlyTheMessagesOfAMissingSegment(t *testing.T) {
	withMoveScenes(t, func(s *moveScene) {
		missing, _ := s.locate(24)
		var lost []int
		for offset := s.logStart; offset < 45; offset++ {
			if segment, _ := s.locate(offset); segment == missing {
				lost = append(lost, offset)
			}
		}
		s.stop(s.from)
		s.must(s.from.Files.Remove(missing))
		s.start(s.from)
		s.move()
		s.expectMoved(lost...)
	})
}

// Each replica has lost another batch, and can't be repaired for a while. The new one copies the leader's gap.
func TestAMoveKeepsTheLastCopyOfAMessage(t *testing.T) {
	withRepairScene(t, 2, func(s *repairScene) {
		s.produce(25)
		old := s.replicas()
		s.stop(old...)
		s.Plan.DiskFaults = true
		for i, n := range old {
			s.corruptBatch(n, 3+10*i)
			s.Inject(n, &mem.Fault{Kind: core.DiskWrite, Path: "copies/*", Count: -1})
		}
		s.start(old...)
		s.produce(1)
		s.Sleep(2e9)
		s.call(s.replicas()[0], &proto.VerifyTopicRequest{TopicID: s.topic.ID})
		s.Sleep(15e9)
		leaving := s.replicas()[1]
		move := proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: s.topic.Name}
		for _, n := range s.Nodes {
			if n != leaving {
				move.Replicas = append(move.Replicas, uint32(n.ID))
			}
		}
		s.call(leaving, &move)
		moved := func() bool { return !slices.Contains(s.replicas(), leaving) }
		if s.Sleep(10e9); moved() || s.count("a replica move is waiting") != 1 {
			t.Errorf("the move has finished: %t, and %d lines say why not", moved(), s.count("a replica move is waiting"))
		}
		for _, n := range old {
			n.Files.ClearFaults()
		}
		if !s.Until(s.Clock.Elapsed+120e9, moved) {
			t.Fatalf("the move has not finished (%v): %s", s.Failed, s.Describe())
		}
		s.Sleep(60e9)
		s.expectAll()
	})
}

func TestAMoveWaitsForTheLastCopyOnANodeThatIsDown(t *testing.T) {
	for _, returns := range []bool{true, false} {
		t.Run(fmt.Sprint("returns=", returns), func(t *testing.T) {
			withRepairSceneOn(t, 4, 3, nil, func(s *repairScene) {
				s.produce(25)
				s.Plan.DiskFaults = true
				old := s.replicas()
				intact := old[2]
				s.stop(old...)
				s.corruptBatch(old[0], 3)
				s.corruptBatch(old[1], 3)
				s.start(old[:2]...)
				s.Sleep(10e9)
				s.produce(1)
				s.call(s.replicas()[0], &proto.VerifyTopicRequest{TopicID: s.topic.ID})
				move := proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: s.topic.Name}
				for _, n := range s.Nodes {
					if n != intact {
						move.Replicas = append(move.Replicas, uint32(n.ID))
					}
				}
				s.call(old[0], &move)
				moved := func() bool { return len(s.replicas()) == 3 && !slices.Contains(s.replicas(), intact) }
				if s.Sleep(90e9); moved() || s.count("a replica move is waiting") == 0 {
					t.Fatalf("the move has finished: %t, and %d lines say why not", moved(), s.count("a replica move is waiting"))
				}
				if returns {
					s.start(intact)
				} else {
					s.call(old[0], &proto.AlterClusterRequest{Action: proto.ClusterActionReplace, NodeID: uint32(intact.ID)})
				}
				if !s.Until(s.Clock.Elapsed+180e9, moved) {
					t.Fatalf("the move has not finished (%v): %s", s.Failed, s.Describe())
				}
				s.Sleep(30e9)
				for offset := range s.batches {
					if has := s.has(offset); has != (returns || offset != 3) {
						t.Errorf("the partition has offset %d: %t", offset, has)
					}
				}
			})
		})
	}
}

// The old replica lags because its disk is full. The move needs only its response, unless it has the last copy.
func TestAMoveAsksALaggingReplicaForTheLastCopy(t *testing.T) {
	for _, intact := range []bool{true, false} {
		t.Run(fmt.Sprint("intact=", intact), func(t *testing.T) {
			withRepairSceneOn(t, 4, 3, nil, func(s *repairScene) {
				s.produce(25)
				s.Sleep(10e9)
				s.Plan.DiskFaults, s.Plan.FullDisk = true, true
				if !intact {
					s.shareAGap(3)
				}
				old := s.replicas()
				lagging := old[2]
				total, free, _ := lagging.Files.Space()
				lagging.Files.SetCapacity(total - free + 450<<10)
				s.Sleep(6e9)
				s.produce(40)
				if intact {
					s.stop(old...)
					s.corruptBatch(old[0], 3)
					s.corruptBatch(old[1], 3)
					s.start(old...)
					s.Sleep(10e9)
					s.call(s.replicas()[0], &proto.VerifyTopicRequest{TopicID: s.topic.ID})
				}
				move := proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: s.topic.Name}
				for _, n := range s.Nodes {
					if n != lagging {
						move.Replicas = append(move.Replicas, uint32(n.ID))
					}
				}
				s.call(old[0], &move)
				moved := func() bool { return len(s.replicas()) == 3 && !slices.Contains(s.replicas(), lagging) }
				if s.Sleep(90e9); moved() == intact || intact && s.count("a replica move is waiting") == 0 {
					t.Fatalf("the move has finished: %t, and %d lines say why not", moved(), s.count("a replica move is waiting"))
				}
				lagging.Files.SetCapacity(total)
				if !s.Until(s.Clock.Elapsed+180e9, moved) {
					t.Fatalf("the move has not finished (%v): %s", s.Failed, s.Describe())
				}
				s.Sleep(30e9)
				for offset := range s.batches {
					if has := s.has(offset); has != (intact || offset != 3) {
						t.Errorf("the partition has offset %d: %t", offset, has)
					}
				}
			})
		})
	}
}

// shareAGap corrupts one batch on all replicas, so that none of them can ever count as healthy.
func (s *repairScene) shareAGap(offset int) {
	old := s.replicas()
	s.stop(old...)
	for _, n := range old {
		s.corruptBatch(n, offset)
	}
	s.start(old...)
	s.produce(1)
	s.Sleep(2e9)
	s.call(s.replicas()[0], &proto.VerifyTopicRequest{TopicID: s.topic.ID})
	s.Sleep(15e9)
}

// has reports whether the partition's leader returns a batch.
func (s *repairScene) has(offset int) bool {
	got, _ := s.tryFor(1e9, &proto.FetchRequest{TopicID: s.topic.ID, LeaderEpoch: -1, Offset: int64(offset),
		LastEpoch: -1, MaxBytes: 1}).(*proto.FetchResponse)
	return got != nil && bytes.HasSuffix(got.Batches, s.batches[offset].Records())
}

func TestAMoveFinishesAlthoughAllReplicasShareAGap(t *testing.T) {
	for name, lost := range map[string]struct{ leader, follower []int }{
		"a second gap":     {leader: []int{13}},
		"overlapping gaps": {leader: []int{2}, follower: []int{4}},
	} {
		t.Run(name, func(t *testing.T) {
			withRepairScene(t, 2, func(s *repairScene) {
				s.produce(25)
				s.Plan.DiskFaults = true
				s.shareAGap(3)
				leader, leaving := s.replicas()[0], s.replicas()[1]
				for _, offset := range lost.leader {
					s.corruptBatch(leader, offset)
				}
				for _, offset := range lost.follower {
					s.corruptBatch(leaving, offset)
				}
				s.call(leader, &proto.VerifyTopicRequest{TopicID: s.topic.ID})
				s.Sleep(2e9)
				move := proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: s.topic.Name}
				for _, n := range s.Nodes {
					if n != leaving {
						move.Replicas = append(move.Replicas, uint32(n.ID))
					}
				}
				s.call(leaving, &move)
				if !s.Until(s.Clock.Elapsed+180e9, func() bool { return !slices.Contains(s.replicas(), leaving) }) {
					t.Fatalf("the move has not finished (%v): %s", s.Failed, s.Describe())
				}
				s.Sleep(30e9)
				for offset := range s.batches {
					if has := s.has(offset); has != (offset != 3) {
						t.Errorf("the partition has offset %d: %t", offset, has)
					}
				}
			})
		})
	}
}
