package tiering

import (
	"fmt"
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// tieredPartition follows a partition's leader, and checks the bucket against its manifest.
type tieredPartition struct {
	*client.History
	run    *Run
	tiered *tieredTopic
	id     core.PartitionID

	// These are from the newest leader that has served.
	epoch             core.LeaderEpoch
	leader            *world.Node
	manifest          *object.Manifest
	start, localStart core.Offset

	// These are the most that a leader of a capped topic has had on its disk: in all, and after the
	// remote end.
	localBytesMax, tailBytesMax int64

	stream *client.StreamGroup // nil until the topic has such a group
	queue  *client.QueueGroup
	// protected is the progress that a restore must bring back.
	protected progressMark
	// unsureJobs are the jobs that were unfinished near a disaster. Their dead letters may be lost or
	// duplicated.
	unsureJobs map[int64]bool
}

// progressMark is a partition's progress at some time.
type progressMark struct {
	end, trimmed int64
	committed    int64 // by its consumer group
	low          int64 // of its queue group
	deleted      bool
}

// alwaysProtected reports whether the partition must keep a restore point once it has one.
func (p *tieredPartition) alwaysProtected() bool { return !p.Topic.Deleted && p.tiered.enabledAt == 0 }

// afterTurn checks the bucket if a node's turn has changed what a partition needs from it.
func (r *Run) afterTurn(n *world.Node) {

	for _, p := range r.partitions {
		if p.follow(n) {
			p.checkBucket()
		}
	}
}

// followLeader reads the committed manifest and the log start from the leader, if there is one.
func (p *tieredPartition) followLeader() {
	for _, n := range p.run.Nodes {
		p.follow(n)
	}
}

// follow reads the partition's state from a node, if that is the newest leader. It reports whether the
// manifest or the local start has changed.
func (p *tieredPartition) follow(n *world.Node) (changed bool) {
	if n.Step == nil || p.id == 0 {
		return false
	}
	r, parts := p.run, n.Step.Parts(p.id)
	if parts.Partition == nil || parts.Log == nil || parts.Retired {
		return false
	}
	// A single broker may return to an epoch if it has written nothing in a later one.
	if n != p.leader && parts.LeaderEpoch() < p.epoch {
		return false
	}
	start, localStart := parts.Log.StartOffset(), parts.Log.LocalStart()
	if n == p.leader && localStart > max(start, p.localStart) {
		r.Count(EventOffload)
	}
	if rewritten(p.manifest, parts.Manifest) {
		r.Count(eventRewrite)
	}
	if p.Topic.DeadLetters && !p.Topic.Compacted { // no producer knows what the broker has written
		p.End = max(p.End, int64(parts.StableOffset()))
	}
	if lost := parts.Log.CorruptRanges(); r.wasCluster && r.Plan.Flips && len(lost) > 0 && lost[len(lost)-1].Next > start {
		r.corruptAt = r.Clock.Elapsed
	}
	if r.hasOverdueTransaction(parts.Partition) {
		r.overdueAt = r.Clock.Elapsed
	}
	if p.tiered.capped {
		p.measureLocalBytes(parts.Log, parts.Manifest)
	}
	changed = parts.Manifest != p.manifest || localStart != p.localStart
	moved, known := start > p.start, p.leader != nil
	p.epoch, p.leader, p.manifest = parts.LeaderEpoch(), n, parts.Manifest
	if p.start, p.localStart = start, localStart; moved {
		if p.checkRetention(int64(start)); p.tiered.capped && known {
			p.checkRetentionBytes()
		}
		if start < localStart {
			r.Count(eventRemoteTrim)
		}
	}
	return changed
}

// rewritten reports whether a compacted log's manifest has been replaced by a smaller one.
func rewritten(before, after *object.Manifest) bool {
	return before != nil && after != nil && before != after && !after.Offloads && len(after.Entries) > 0 &&
		after.Bytes(0) < before.Bytes(0)
}

// checkRetention checks that the log start has passed no record that is too young.
func (p *tieredPartition) checkRetention(start int64) {
	p.Starts(start)
	if b := p.At[start-1]; b != nil && p.tiered.retention > 0 && start > p.TrimAsked &&
		p.run.Clock.Elapsed-b.CreatedAt < p.tiered.retention-p.run.ClockSlack {
		p.Fail("lost: retention has removed %v after %d ms", b, (p.run.Clock.Elapsed-b.CreatedAt)/1e6)
	}
}

// checkBucket checks that the bucket has everything that the committed manifest and the highest restore
// point need.
func (p *tieredPartition) checkBucket() {
	if p.followLeader(); !p.Topic.Deleted && !p.run.bucketLost {
		if problem := p.bucketProblem(); problem != "" {
			p.Fail("lost: %s", problem)
		}
	}
}

func (p *tieredPartition) bucketProblem() string {
	contents, next := p.run.contents, p.start
	if p.manifest != nil {
		var err error
		if next, err = contents.cover(p.id, p.manifest, p.start, func(d *storedData) { d.listed = true }); err != nil {
			return fmt.Sprintf("the manifest of %v starts at %d, and %v", p.leader, p.start, err)
		}
	}
	if p.localStart > p.start && (next < p.localStart || !p.manifest.Offloads) {
		return fmt.Sprintf("%v has offloaded [%d, %d), and its manifest is %+v", p.leader, p.start, p.localStart, p.manifest)
	}
	// No sweep protects the point of a topic that is not tiered, or the point of a clone.
	point := contents.highestPoint(p.id)
	if point == nil || point.manifest == nil || point.ByClone || point.StartedAt < p.tiered.enabledAt {
		return ""
	}
	if _, err := contents.cover(p.id, point.manifest, point.start, func(*storedData) {}); err != nil {
		return fmt.Sprintf("the restore point %s starts at %d, and %v", point.Key, point.start, err)
	}
	return ""
}

// cold reports whether the leader has an offset only in the bucket.
func (p *tieredPartition) cold(offset int64) bool {
	return int64(p.start) <= offset && offset < int64(p.localStart)
}

// sawCopy counts a copy that a node has installed, if it has left older records in the bucket.
func (r *Run) sawCopy(_ *world.Node, line slog.Record) {
	for _, p := range r.partitions {
		if line.Message == world.CopiedReplica && p.start < p.localStart {
			r.Count(eventRemoteCopy)
			return
		}
	}
}
