package diskfault

import (
	"fmt"
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

var replicationScenes = []*scene{
	{name: "replica-move-source", sizes: cluster, prepare: prepareOnlyReplica, play: func(r *run) { playReplicaMove(r, r.Nodes[0]) }},
	{name: "replica-move-target", sizes: cluster, prepare: prepareOnlyReplica, play: func(r *run) { playReplicaMove(r, r.Nodes[1]) }},
	{name: "replica-move-bad-sector", noMisreads: true, sizes: cluster, corrupts: true, prepare: prepareOnlyReplicaForDamage, play: playMovePastBadSector},
	{name: "copy-canceled", sizes: cluster, prepare: prepareOnlyReplica, play: playCanceledCopy},
	{name: "catch-up-leader", sizes: cluster, prepare: leaveNodeBehind, play: func(r *run) { playCatchUp(r, r.leader) }},
	{name: "catch-up-follower", sizes: cluster, prepare: leaveNodeBehind, play: func(r *run) {
		playCatchUp(r, func(*topic) *world.Node { return r.Nodes[0] })
	}},
	{name: "copy-compacted", sizes: cluster, prepare: compactWithoutNode, play: func(r *run) { playCatchUp(r, r.leader) }},
	{name: "truncation", sizes: cluster, prepare: divergeNode, play: func(r *run) {
		r.start(r.Nodes[1:]...)
		r.leader(r.topic("orders"))
		r.watch(r.Nodes[0])
		r.start()
		r.checkMessages(r.topic("orders"), only(r.Nodes[0]))
	}},
}

// move moves a topic's replicas, and waits until the first of them leads. It repeats the command, because the
// controller cancels a move to a node that stays down.
func (r *run) move(t *topic, to ...uint32) {
	moved := func() bool {
		p := r.partition(t.name)
		return p != nil && slices.Equal(p.AppendReplicas(nil), to) && uint32(p.Leader) == to[0]
	}
	r.await(func() string {
		_, e := r.try(r.anyNode(), &proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: t.name, Replicas: to})
		for i := 0; i < 100 && e == nil && !moved(); i++ {
			r.sleep(50e6)
		}
		return unless(moved(), fmt.Sprintf("%s has not moved (%v)", t.name, e))
	})
}

// prepareOnlyReplica leaves a topic on the first node alone. Its first segment is deleted, so a move needs a copy.
func prepareOnlyReplica(r *run) {
	t := r.createWithReplicas("orders", 1)
	r.move(t, 1)
	r.fill(t)
	r.trim(t, t.end()-2)
	r.awaitDeletion(t)
	r.fill(t)
}

func playReplicaMove(r *run, victim *world.Node) {
	t := r.topic("orders")
	r.start()
	r.leader(t)
	r.watch(victim)
	r.move(t, 2)
	r.awaitCleanup(func() string { return unless(r.segments(r.Nodes[0], t) == nil, "the old replica is not deleted") })
}

func prepareOnlyReplicaForDamage(r *run) {
	t := r.createWithReplicas("orders", 1, rollEverySecond)
	r.move(t, 1)
	r.fillSegment(t, "k", 3)
	r.endSegments(t)
}

// playMovePastBadSector moves an only replica without the messages in a bad sector. Their segment must survive.
func playMovePastBadSector(r *run) {
	t, n := r.topic("orders"), r.Nodes[0]
	name := r.segments(n, t)[0]
	r.impair(n, func(files *mem.FS) {
		files.Inject(&mem.Fault{Kind: core.DiskRead, Path: name, Start: damagedPosition, End: damagedPosition + 1, Count: -1})
	})
	t.lost = damagedOffsets
	playReplicaMove(r, n)
	for _, dir := range r.files(n, datadir.QuarantineDir, "") {
		if slices.Contains(r.files(n, dir, format.LogExtension), path.Join(dir, path.Base(name))) {
			return
		}
	}
	if r.segments(n, t) == nil {
		r.fail("lost: %s was deleted, although some of its messages were only unreadable", name)
	}
}

// playCanceledCopy takes back a move whose source can't open its segments, so that the target discards its copy.
func playCanceledCopy(r *run) {
	t := r.topic("orders")
	r.start()
	r.leader(t)
	r.denyFiles(r.Nodes[0], t, unlimitedSpace)
	r.ask(r.anyNode, &proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: t.name, Replicas: []uint32{2}})
	r.sleep(2e9)
	r.watch(r.Nodes[1])
	r.ask(r.anyNode, &proto.AlterClusterRequest{Action: proto.ClusterActionMoveReplicas, Topic: t.name, Replicas: []uint32{1}})
	r.sleep(2e9)
	r.repair(r.Nodes[0])
	r.move(t, 2)
}

// leaveNodeBehind stores messages while the first node is down.
func leaveNodeBehind(r *run) {
	t := r.create("orders")
	r.produce(t, "everywhere", 2, 100)
	r.stop(r.Nodes[0])
	r.fill(t)
}

// compactWithoutNode makes the first node miss tombstones that the others then remove.
func compactWithoutNode(r *run) {
	t := r.create("orders", compactedSettings...)
	r.fillSegment(t, "deleted", 1)
	r.stop(r.Nodes[0])
	r.produce(t, "deleted0-", 4, 0)
	r.fillSegment(t, "kept", 3)
	r.endSegments(t)
	r.alter(t, "min.compaction.lag.ms=0s")
	r.awaitCompaction(t, r.Nodes[1:]...)
}

func playCatchUp(r *run, victim func(*topic) *world.Node) {
	t := r.topic("orders")
	r.start(r.Nodes[1:]...)
	r.leader(t)
	r.watch(victim(t))
	r.start()
	r.awaitReplica(r.Nodes[0], t)
}

// divergeNode leaves the first node with segments of batches that the others never got.
func divergeNode(r *run) {
	t, n := r.create("orders"), r.Nodes[0]
	r.move(t, 1, 2, 3)
	r.fillSegment(t, "everywhere", 1)
	p := r.conn(n)
	for _, other := range r.Nodes[1:] {
		r.Cut(n, other, 200e6)
	}
	for range 3 {
		batch := r.batch(r.newMessages("uncommitted", 1, directBytes), 0)
		p.Request(&proto.ProduceRequest{TopicID: t.id, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: batch}, func(proto.Message, *proto.Error) {})
	}
	r.sleep(100e6)
	r.kill(r.Nodes...)
	r.start(r.Nodes[1:]...)
	r.produce(t, "committed", 2, 100)
}
