package diskfault

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	simfault "github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// damagedPosition is in the second of the batches that fillForDamage stores, whose offsets are damagedOffsets.
const damagedPosition = 30 << 10

var damagedOffsets = proto.DamagedRange{BaseOffset: 4, NextOffset: 8}

var corruptionScenes = []*scene{
	{name: "scrub", sizes: anySize, prepare: fillOrders, play: func(r *run) { r.scrub(r.startWatchingLeader("orders")) }},
	{name: "scrub-in-the-background", sizes: single, prepare: fillOrders,
		configure: func(c *core.Config) { c.Storage.ScrubInterval = 10 * time.Minute },
		play: func(r *run) {
			r.Clock.Elapsed += int64(20 * time.Minute)
			r.startWatchingLeader("orders")
			r.sleep(5e9)
			r.expect(r.Nodes[0], "a scrub", func(s *storeStats) bool { return s.ScrubPasses > 0 })
		}},
	{name: "corrupt-segment", noMisreads: true, sizes: single, corrupts: true, prepare: prepareCorruptSegment, play: func(r *run) {
		t := r.startWatchingLeader("orders")
		t.lost = damagedOffsets
		r.scrub(t)
		r.sleep(2e9)
	}},
	{name: "bad-sector", noMisreads: true, sizes: single, corrupts: true, prepare: func(r *run) { r.fillForDamage() }, play: playBadSector},
	{name: "repair", sizes: cluster, corrupts: true, prepare: prepareCorruptSegment, play: func(r *run) {
		t, n := r.topic("orders"), r.Nodes[0]
		r.start()
		r.watch(n)
		r.await(func() string {
			r.scrub(t)
			r.sleep(500e6)
			return r.incomplete(n, t)
		})
	}},
	{name: "replace-replica", sizes: cluster, corrupts: true,
		prepare: func(r *run) { r.ruin(fillOrdersAndStop(r).dir()) },
		play:    playRebuild},
	{name: "discard-replica", sizes: cluster, corrupts: true, play: playRebuild, prepare: func(r *run) {
		fillOrders(r)
		request, files := format.DiscardPath(r.partitionID(r.topic("orders"))), r.Nodes[0].Files
		r.stop(r.Nodes...)
		f, err := files.Create(request)
		r.must(err)
		r.must(errors.Join(f.Close(), files.SyncDir(".")))
	}},
	{name: "replace-disk", sizes: cluster, play: playRebuild, prepare: replaceDisk},
	{name: "recover-metadata", sizes: cluster, corrupts: true,
		prepare: func(r *run) {
			fillOrdersAndStop(r)
			r.ruin(format.PartitionDir(core.TopicID{}, 0))
		},
		play: playStartup},
}

// playRebuild starts a cluster whose first node must copy its replica from the others.
func playRebuild(r *run) {
	r.watch(r.Nodes[0])
	r.start()
	r.awaitReplica(r.Nodes[0], r.topic("orders"))
}

// replaceDisk gives the first node an empty disk, and tells the cluster.
func replaceDisk(r *run) {
	fillOrders(r)
	n := r.Nodes[0]
	r.kill(n)
	r.await(func() string {
		r.try(r.Nodes[1], &proto.AlterClusterRequest{Action: proto.ClusterActionReplace, NodeID: uint32(n.ID), MetadataEpoch: r.Epoch})
		nodes := ask[*proto.DescribeClusterResponse](r, r.anyNode, &proto.DescribeClusterRequest{}).Nodes
		return unless(nodes[0].State == proto.NodeStateVacant, "the node's place is not vacant")
	})
	n.Files = mem.New()
}

func fillOrdersAndStop(r *run) *topic {
	fillOrders(r)
	r.stop(r.Nodes...)
	return r.topic("orders")
}

// fillForDamage stores a segment of three batches, and enough others that recovery doesn't read it.
func (r *run) fillForDamage() *topic {
	t := r.create("orders", rollEverySecond)
	r.fillSegment(t, "k", 3)
	r.endSegments(t)
	return t
}

func prepareCorruptSegment(r *run) {
	t, n := r.fillForDamage(), r.Nodes[0]
	r.stop(r.Nodes...)
	r.must(simfault.Overwrite(n.Files, r.segments(n, t)[0], damagedPosition, 0x55, 0x55))
}

// ruin corrupts the headers of the first node's segments and state files in a directory.
func (r *run) ruin(dir string) {
	n := r.Nodes[0]
	for _, extension := range []string{format.LogExtension, format.StateExtension} {
		for _, name := range r.files(n, dir, extension) {
			r.must(simfault.Overwrite(n.Files, name, 0, bytes.Repeat([]byte{0x55}, format.FileHeaderBytes+core.DiskAlignment)...))
		}
	}
}

// scrub runs a scrub of a topic to its end.
func (r *run) scrub(t *topic) {
	r.ask(r.leaderOf(t.name), &proto.VerifyTopicRequest{TopicID: t.id})
	r.await(func() string {
		return unless(!r.describeStorage(t).Verifying, "the scrub has not finished")
	})
}

func (r *run) describeStorage(t *topic) (storage *proto.PartitionStorage) {
	r.await(func() string {
		storage = ask[*proto.DescribeTopicResponse](r, r.leaderOf(t.name), &proto.DescribeTopicRequest{TopicID: t.id}).Partitions[0].Storage
		return unless(storage != nil, t.name+" is unavailable")
	})
	return storage
}

// playBadSector has a consumer run into a block that never becomes readable, until the broker reports it.
func playBadSector(r *run) {
	t, n := r.topic("orders"), r.Nodes[0]
	name := r.segments(n, t)[0]
	r.impair(n, func(files *mem.FS) {
		files.Inject(&mem.Fault{Kind: core.DiskRead, Path: name, Start: damagedPosition, End: damagedPosition + 1, Count: -1})
	})
	r.startWatchingLeader(t.name)
	t.lost = damagedOffsets
	r.await(func() string {
		_, e := r.try(n, &proto.FetchRequest{TopicID: t.id, LeaderEpoch: -1, Offset: t.lost.BaseOffset, LastEpoch: -1, MaxBytes: 1})
		return unless(e != nil && e.Code == proto.CodeCorruptRecord, fmt.Sprint("a consumer of the bad sector gets ", e))
	})
	r.sleep(11e9) // the broker probes the sector again
}

// incomplete says what is missing in the files of a replica, or returns "".
func (r *run) incomplete(n *world.Node, t *topic) string {
	records, err := r.storedRecords(n, t)
	return unless(err == nil && len(records) >= len(t.retained()),
		fmt.Sprintf("%v has %d of the %d messages of %s (%v)", n, len(records), len(t.retained()), t.name, err))
}

func (r *run) awaitReplica(n *world.Node, t *topic) {
	r.await(func() string {
		r.sleep(100e6)
		return r.incomplete(n, t)
	})
}
