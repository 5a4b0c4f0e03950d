package main

import (
	"bytes"
	"errors"
	"log/slog"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// repairScene is a cluster of three nodes with one partition, whose replicas a test corrupts.
type repairScene struct {
	deposedScene
	batches    []proto.Batch // acknowledged; each has one record, so its index is its offset
	logged     []string
	valueBytes int
}

func withRepairScene(t *testing.T, replicas int, test func(*repairScene)) {
	withRepairSceneOn(t, 3, replicas, nil, test)
}

// withRepairSceneOn is withRepairScene with any number of nodes, and with topic settings.
func withRepairSceneOn(t *testing.T, nodes, replicas int, settings []proto.TopicConfig, test func(*repairScene)) {
	withHealthyCluster(t, nodes, func(c *client.Cluster) {
		s := &repairScene{deposedScene: deposedScene{Cluster: c, t: t}, valueBytes: 100 << 10}
		s.OnLog = append(s.OnLog, func(_ *world.Node, r slog.Record) { s.logged = append(s.logged, r.Message) })
		s.topic = c.NewTopic()
		s.topic.Factor, s.topic.Configs = replicas, settings
		s.topic.Resize(1)
		s.CreateAll(s.topic)
		s.Sleep(5e9) // all nodes become voters of the metadata
		test(s)
	})
}

// count returns how many log lines have begun with a prefix.
func (s *repairScene) count(prefix string) (n int) {
	for _, line := range s.logged {
		if strings.HasPrefix(line, prefix) {
			n++
		}
	}
	return n
}

// replicas returns the partition's nodes, starting with its leader.
func (s *repairScene) replicas() []*world.Node {
	p := s.NewestView().TopicByName(s.topic.Name).Partitions[0]
	nodes := []*world.Node{s.Nodes[p.Leader-1]}
	for _, id := range p.Voters {
		if id != p.Leader {
			nodes = append(nodes, s.Nodes[id-1])
		}
	}
	return nodes
}

// try sends a request to the leader, and repeats it for up to 10 seconds. It returns nil if that fails.
func (s *repairScene) try(m proto.Message) proto.Message { return s.tryFor(10e9, m) }

func (s *repairScene) tryFor(nanos int64, m proto.Message) (response proto.Message) {
	busy := false
	for end := s.Clock.Elapsed + nanos; response == nil && s.Failed == nil && s.Clock.Elapsed < end; s.Sleep(20e6) {
		if conn := s.Admin.ConnTo(s.replicas()[0]); conn != nil && !busy && conn.HasRoom(m.Size()+64) {
			busy = true
			conn.Request(m, func(m proto.Message, _ *proto.Error) { busy, response = false, m })
		}
	}
	return response
}

func (s *repairScene) produceRequest(b proto.Batch) proto.Message {
	return &proto.ProduceRequest{TopicID: s.topic.ID, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: b}
}

func (s *repairScene) produce(batches int) {
	s.t.Helper()
	for range batches {
		s.produceWith(nil)
	}
}

// produceWith produces one batch. If id is not nil, it is that producer's first batch.
func (s *repairScene) produceWith(id *proto.InitProducerResponse) {
	s.t.Helper()
	s.Builder.Reset(proto.CodecNone)
	s.AppendRecord(&proto.Record{Timestamp: s.Clock.Now() / 1e6,
		Value: bytes.Repeat([]byte{byte(1 + len(s.batches))}, s.valueBytes)})
	b := s.BuildBatch()
	if id != nil {
		b.SetProducer(id.ProducerID, id.ProducerEpoch, 0)
	}
	if s.batches = append(s.batches, b); s.try(s.produceRequest(b)) == nil {
		s.t.Fatalf("batch %d was not acknowledged (%v): %s", len(s.batches), s.Failed, s.Describe())
	}
}

// expectAll waits until all replicas are in sync, and reads all acknowledged batches from each.
func (s *repairScene) expectAll() {
	s.t.Helper()
	s.Sleep(2e9) // leaders notice the followers that have restarted
	s.Await(world.HealTime, s.Settled)
	for _, n := range s.replicas() {
		for offset, want := range s.batches {
			got := s.call(n, &proto.FetchRequest{TopicID: s.topic.ID, LeaderEpoch: proto.LeaderEpochAnyReplica,
				Offset: int64(offset), LastEpoch: -1, MaxBytes: 1}).(*proto.FetchResponse).Batches
			if !bytes.HasSuffix(got, want.Records()) {
				s.t.Fatalf("%v has lost the batch at offset %d", n, offset)
			}
		}
	}
}

func (s *repairScene) stop(nodes ...*world.Node) {
	for _, n := range nodes {
		n.KeptDown = true
		n.Stop()
	}
	s.wait("the nodes to stop", func() bool {
		return !slices.ContainsFunc(nodes, func(n *world.Node) bool { return n.State != world.NodeDown })
	})
}

func (s *repairScene) start(nodes ...*world.Node) {
	for _, n := range nodes {
		n.KeptDown = false
	}
	s.wait("the nodes to start", func() bool {
		return !slices.ContainsFunc(nodes, func(n *world.Node) bool { return n.State != world.NodeUp })
	})
}

// files returns the paths of a replica's files that have an extension.
func (s *repairScene) files(n *world.Node, extension string) (names []string) {
	dir := format.PartitionDir(core.TopicID(s.topic.ID), 0)
	entries, err := n.Files.List(dir)
	s.must(err)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, extension) {
			names = append(names, path.Join(dir, e.Name))
		}
	}
	return names
}

func (s *repairScene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// ruinHeaders makes a stopped replica impossible to open, and returns a function that undoes that.
func (s *repairScene) ruinHeaders(n *world.Node) (undo func()) {
	contents := map[string][]byte{}
	for _, name := range s.files(n, "") {
		b, err := format.ReadFile(n.Files, name, 32<<20)
		s.must(err)
		contents[name] = b
		s.must(fault.Overwrite(n.Files, name, 0, bytes.Repeat([]byte{0xff}, min(len(b), 8<<10))...))
	}
	return func() {
		for name, b := range contents {
			s.must(fault.Overwrite(n.Files, name, 0, b...))
		}
	}
}

func TestAReplicaThatCannotBeOpenedIsReplaced(t *testing.T) {
	for _, replicas := range []int{2, 3} {
		withRepairScene(t, replicas, func(s *repairScene) {
			s.produce(3)
			n := s.replicas()[0]
			s.stop(n)
			s.ruinHeaders(n)
			s.start(n)
			s.wait("the replacement", func() bool { return s.count(world.ReplacedReplica) == 1 })
			s.produce(1)
			s.expectAll()
			s.stop(n)
			s.start(n)
			s.expectAll()
		})
	}
}

func TestReplicasWithTheOnlyCopyOfAMessageAreNotReplaced(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		s.produce(1)
		nodes := s.replicas()
		s.stop(nodes[2])
		s.produce(2)
		s.stop(nodes[0], nodes[1])
		undo := s.ruinHeaders(nodes[0])
		s.ruinHeaders(nodes[1])
		s.start(nodes...)
		if s.try(s.produceRequest(s.batches[0])) != nil || s.count(world.ReplacedReplica) > 0 {
			t.Fatal("the partition has continued without two acknowledged batches")
		}
		s.stop(nodes[0])
		undo()
		s.start(nodes[0])
		s.wait("the replacement", func() bool { return s.count(world.ReplacedReplica) == 1 })
		s.expectAll()
	})
}

// corruptBatch changes a byte of a batch in a stopped replica, and returns the size of its segment.
func (s *repairScene) corruptBatch(n *world.Node, offset int) int {
	for _, name := range s.files(n, format.LogExtension) {
		b, err := format.ReadFile(n.Files, name, 32<<20)
		s.must(err)
		if at := bytes.Index(b, s.batches[offset].Records()); at >= 0 {
			s.must(fault.Overwrite(n.Files, name, at+1000, 0))
			return len(b)
		}
	}
	s.t.Fatalf("%v has no segment with offset %d", n, offset)
	return 0
}

func TestRepairContinuesAfterALeaderChange(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		s.produce(60)
		nodes := s.replicas()
		n, limit, corrupt := nodes[1], 3*len(s.batches[0]), []int{3, 23, 43}
		s.stop(n)
		for _, offset := range corrupt {
			limit += s.corruptBatch(n, offset)
		}
		s.start(n)
		s.Sleep(1e9)
		s.call(nodes[0], &proto.VerifyTopicRequest{TopicID: s.topic.ID})
		copyDir := format.CopyDir(s.NewestView().TopicByName(s.topic.Name).Partitions[0].ID)
		s.wait("half of the repair", func() bool { files, _ := n.Files.List(copyDir); return len(files) >= 2 })
		nodes[0].KeptDown = true
		nodes[0].Kill()
		s.wait("the repair", func() bool { return s.count(world.CopiedReplica) > 0 })
		s.start(nodes[0])
		s.expectAll()
		copied := 0
		for _, shard := range n.Step.Snapshots() {
			copied += int(shard.Store.CopiedBytes)
		}
		if copied > limit || s.count(world.CopiedReplica) != 1 {
			t.Errorf("%d repairs have copied %d bytes, want one with at most %d", s.count(world.CopiedReplica), copied, limit)
		}
	})
}

// The only intact replica is down. Of the others, one has lost a producer's sequence, and one lags.
func TestAReplicaThatHasLostStateWaitsForAnIntactOne(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		s.produce(4)
		nodes := s.replicas()
		intact, corrupt, lagging := nodes[0], nodes[1], nodes[2]
		id := s.call(intact, &proto.InitProducerRequest{}).(*proto.InitProducerResponse)
		s.stop(lagging)
		s.Sleep(5e9)
		s.produceWith(id)
		retry := s.produceRequest(s.batches[4])
		s.valueBytes = 50 << 10
		s.produce(100) // enough to recycle the journal, which would restore the batch
		s.Sleep(1e9)
		s.stop(corrupt)
		s.corruptBatch(corrupt, 4)
		for _, name := range s.files(corrupt, format.StateExtension) {
			s.must(corrupt.Files.Remove(name))
		}
		s.Plan.DiskFaults = true
		s.Inject(corrupt, &mem.Fault{Kind: core.DiskWrite, Path: "copies/*", Count: -1})
		s.start(corrupt)
		s.produce(1)
		s.Sleep(1e9)
		s.stop(corrupt) // its new state file hides the corrupt entry from the next recovery
		s.start(corrupt)
		s.produce(1)
		s.Sleep(1e9)
		s.stop(intact)
		s.start(lagging)
		s.Sleep(10e9)
		if response := s.try(retry); response != nil || s.count("a corrupt replica is waiting") == 0 {
			t.Fatalf("the partition does not wait for its intact replica, and responds with %+v", response)
		}
		s.Heal()
		s.start(intact)
		if response, _ := s.try(retry).(*proto.ProduceResponse); response == nil || !response.Duplicate {
			t.Fatalf("the response to a retry is %+v, want a duplicate", response)
		}
		s.Sleep(30e9)
		s.expectAll()
	})
}

func TestAReplicaRepairsItsFiles(t *testing.T) {
	truncate := func(segment int, size int64) func(*repairScene, *world.Node) {
		return func(s *repairScene, n *world.Node) {
			f, err := n.Files.Open(s.files(n, format.LogExtension)[segment])
			s.must(err)
			s.must(errors.Join(f.Truncate(size), f.Sync(), f.Close()))
		}
	}
	remove := func(segment int) func(*repairScene, *world.Node) {
		return func(s *repairScene, n *world.Node) { s.must(n.Files.Remove(s.files(n, format.LogExtension)[segment])) }
	}
	for name, corrupt := range map[string]func(*repairScene, *world.Node){
		"first segment empty":    truncate(0, 0),
		"middle segment empty":   truncate(1, 0),
		"middle segment cut off": truncate(1, 300<<10),
		"last segment cut off":   truncate(2, 150<<10),
		"first segment missing":  remove(0),
		"middle segment missing": remove(1),
		"last segment missing":   remove(2),
		"directory missing": func(s *repairScene, n *world.Node) {
			s.must(n.Files.RemoveAll(path.Dir(s.files(n, "")[0])))
		},
		"first segment missing and states corrupt": func(s *repairScene, n *world.Node) {
			remove(0)(s, n)
			for _, name := range s.files(n, format.StateExtension) {
				s.must(fault.Overwrite(n.Files, name, format.FileHeaderBytes, 0xff))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRepairScene(t, 3, func(s *repairScene) {
				s.produce(25)
				n := s.replicas()[0]
				s.stop(n)
				corrupt(s, n)
				s.start(n)
				s.Sleep(2e9)
				s.call(s.replicas()[0], &proto.VerifyTopicRequest{TopicID: s.topic.ID})
				s.Sleep(5e9)
				s.expectAll()
			})
		})
	}
}

func TestADrainSkipsASuccessorThatAwaitsARepair(t *testing.T) {
	warnings := 0
	for corrupt := 1; corrupt <= 2; corrupt++ {
		withRepairScene(t, 3, func(s *repairScene) {
			s.produce(15)
			nodes := s.replicas()
			n := nodes[corrupt]
			s.stop(n)
			s.corruptBatch(n, 3)
			s.Plan.DiskFaults = true
			s.Inject(n, &mem.Fault{Kind: core.DiskWrite, Path: "copies/*", Count: -1})
			s.start(n)
			s.Sleep(1e9)
			s.call(nodes[0], &proto.VerifyTopicRequest{TopicID: s.topic.ID})
			s.Sleep(3e9)
			s.call(nodes[0], &proto.AlterClusterRequest{Action: proto.ClusterActionDrain, NodeID: uint32(nodes[0].ID)})
			s.wait("the intact replica to lead", func() bool { return s.replicas()[0] == nodes[3-corrupt] })
			warnings += s.count("cannot transfer leadership")
		})
	}
	if warnings != 1 {
		t.Errorf("%d warnings, want one for the corrupt successor that was tried first", warnings)
	}
}

func TestAnElectionAfterAPowerCutSkipsAReplicaThatCannotBeOpened(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		s.SuspectTimeout = 300e9
		s.Configure(s.topic, "durability", "batch", func() {})
		s.Sleep(1e9)
		s.produce(3)
		s.Sleep(5e9)
		n := s.replicas()[1]
		s.stop(n)
		s.ruinHeaders(n)
		for _, other := range s.Nodes {
			if other != n {
				other.Boots++
				other.PowerCut()
			}
		}
		s.start(s.Nodes...)
		s.produce(1)
		if s.expectAll(); s.count("a partition is continuing without") == 0 {
			t.Error("no election has skipped the replica")
		}
	})
}

func TestRestartsDoNotGrowTheSavedJournalData(t *testing.T) {
	withRepairScene(t, 1, func(s *repairScene) {
		s.produce(1) // large enough to create a segment
		s.valueBytes = 100
		s.produce(5) // these stay in the journal
		n := s.replicas()[0]
		s.stop(n)
		undo := s.ruinHeaders(n)
		var sizes []int64
		for range 3 {
			s.start(n)
			s.stop(n)
			held, err := n.Files.List(format.QuarantinedFramesDir)
			s.must(err)
			sizes = append(sizes, held[0].Size)
		}
		if sizes[2] != sizes[0] {
			t.Errorf("the file's sizes are %v, want no growth", sizes)
		}
		undo()
		s.start(n)
		s.expectAll()
	})
}

func TestPeersRestoreAJournalWriteWhoseHeaderIsBeyondRepair(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		s.valueBytes = 100
		s.produce(8)
		n := s.replicas()[0]
		n.KeptDown = true
		n.Kill()
		s.Plan.Flips = true
		for shard := range core.ShardID(n.Config.Broker.Shards) {
			dir := path.Dir(format.JournalPath(1, shard, 1))
			entries, err := n.Files.List(dir)
			s.must(err)
			for _, e := range entries {
				name := path.Join(dir, e.Name)
				b, err := format.ReadFile(n.Files, name, 32<<20)
				s.must(err)
				if at := bytes.Index(b, s.batches[4].Records()); at >= 0 {
					s.must(fault.Overwrite(n.Files, name, at&^(core.DiskAlignment-1), 0, 0))
				}
			}
		}
		s.start(n)
		s.Sleep(5e9)
		if s.expectAll(); s.count("the journal is corrupt: synced writes are missing") == 0 {
			t.Error("the journal has lost no write")
		}
	})
}

// After a quarantine, the metadata log no longer starts at its first entry, so it needs a state file.
func TestANodeFetchesItsMetadataAgainIfTheStateFileIsMissing(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		s.produce(1)
		n := s.replicas()[1]
		restart := func(extension string, corrupt func(name string) error) {
			s.Sleep(80e9) // an idle metadata log moves from the journal to a segment
			s.stop(n)
			names, err := fault.MetadataFiles(n.Files, ".")
			s.must(err)
			for _, name := range names {
				if path.Ext(name) == extension {
					s.must(corrupt(name))
				}
			}
			n.Corrupted = true
			s.start(n)
			s.expectAll()
		}
		restart(format.LogExtension, func(name string) error {
			return fault.Overwrite(n.Files, name, 0, bytes.Repeat([]byte{0xff}, format.FileHeaderBytes+core.DiskAlignment)...)
		})
		restart(format.StateExtension, func(name string) error { return n.Files.Remove(name) })
		if got := s.count("cannot open the metadata log"); got != 2 {
			t.Errorf("%d startups could not open the metadata log, want 2", got)
		}
	})
}
