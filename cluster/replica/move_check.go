package replica

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

// A follower that is in sync has the leader's last entry, but its log may have gaps. Before a move deletes a
// replica, the leader therefore asks each follower which offsets it has lost.

// lossRequestInterval is how often a leader repeats the request. A response is valid for CorruptionReportDelay.
const lossRequestInterval = int64(ticksPerCheck * TickInterval)

// followerLosses is a leader's request for a follower's lost offsets, and the last response.
type followerLosses struct {
	lost                  segment.OffsetSet
	requestAt, validUntil int64 // monotonic
	offered               bool  // a repair, since the last response

	localStart      core.Offset
	startValidUntil int64 // monotonic
}

// MoveCheck is the result of CheckMove.
type MoveCheck struct {
	// Ready is set if the replicas that leave may be deleted.
	Ready bool
	// Holder is a node that may have Offsets, although a target replica lacks them. It is 0 if the move is ready,
	// or waits for the response of a node that is in sync.
	Holder core.NodeID
	// Offsets are the reason for the wait. If the move is ready, they are lost on every replica.
	Offsets segment.OffsetSet
}

// CheckMove checks that the target replicas of a move, which must be in sync, account for the others. A new
// replica may lack only offsets that this leader is proven to have lost. If all targets lack an offset, so must
// every replica that leaves. The move then waits for one that is down, until an operator gives up its disk.
func (l *Replicated) CheckMove(target []core.NodeID) MoveCheck {
	p, own := l.partition(), l.log.LostOffsets()
	for i := range p.followers {
		if f := &p.followers[i]; l.InSync(f.node) || !slices.Contains(target, f.node) {
			l.requestLosses(f)
		}
	}
	if check := l.checkOffloaded(target); !check.Ready {
		return check
	}
	var common segment.OffsetSet // the offsets that all targets lack
	responses := 0
	for _, node := range target {
		lost, known := l.lostOn(node)
		if !known && !p.isVoter(node) {
			return MoveCheck{}
		}
		if lacking := lost.Without(own); len(lacking) > 0 && !p.isVoter(node) {
			l.offerRepair(node, lacking[0].First)
			return MoveCheck{Holder: p.Node, Offsets: lacking}
		}
		if !known {
			continue
		}
		if responses++; responses == 1 {
			common = lost
		}
		common = common.Intersect(lost)
	}
	if responses == 0 {
		return MoveCheck{}
	}
	return l.checkLeaving(target, common)
}

// checkLeaving checks that no replica outside the target has some of the offsets that all targets lack.
func (l *Replicated) checkLeaving(target []core.NodeID, common segment.OffsetSet) MoveCheck {
	voters := l.State().Voters()
	for _, node := range voters[:voters.Count()] {
		if len(common) == 0 || slices.Contains(target, node) {
			continue
		}
		lost, known := l.lostOn(node)
		if !known && node != l.State().Node {
			return l.awaitResponse(node, common)
		}
		if only := common.Without(lost); len(only) > 0 {
			return MoveCheck{Holder: node, Offsets: only}
		}
	}
	return MoveCheck{Ready: true, Offsets: common}
}

// checkOffloaded checks that no replica outside the target has records that all targets have offloaded, and that the
// bucket may lack. Such a replica takes over and uploads them again.
func (l *Replicated) checkOffloaded(target []core.NodeID) MoveCheck {
	doubted := l.log.DoubtedOffsets()
	if len(doubted) == 0 {
		return MoveCheck{Ready: true}
	}
	kept := core.Offset(math.MaxInt64) // the first offset that a target has
	for _, node := range target {
		start, known := l.localStartOn(node)
		if !known {
			return MoveCheck{}
		}
		kept = min(kept, start)
	}
	voters := l.State().Voters()
	for _, node := range voters[:voters.Count()] {
		if slices.Contains(target, node) {
			continue
		}
		start, known := l.localStartOn(node) // 0 if it is unknown
		switch only := doubted.Intersect(segment.OffsetsIn(start, kept)); {
		case len(only) == 0:
		case known:
			return MoveCheck{Holder: node, Offsets: only}
		default:
			return l.awaitResponse(node, only)
		}
	}
	return MoveCheck{Ready: true}
}

// awaitResponse returns the verdict for a node that may have some offsets, and has not responded. It names a node
// that is down or lagging, because that wait can be long.
func (l *Replicated) awaitResponse(node core.NodeID, offsets segment.OffsetSet) MoveCheck {
	if l.InSync(node) {
		return MoveCheck{}
	}
	return MoveCheck{Holder: node, Offsets: offsets}
}

// localStartOn returns the first offset on a node's disk, if the node has reported it recently.
func (l *Replicated) localStartOn(node core.NodeID) (start core.Offset, known bool) {
	p := l.partition()
	if node == p.Node {
		return l.log.LocalStart(), true
	}
	f := p.followers[p.followerIndex(node)].losses
	if f == nil || l.replicator.now >= f.startValidUntil {
		return 0, false
	}
	return f.localStart, true
}

// lostOn returns the offsets that a node has lost, and whether the rest of its log counts as intact.
func (l *Replicated) lostOn(node core.NodeID) (lost segment.OffsetSet, known bool) {
	p := l.partition()
	if node == p.Node {
		return l.log.LostOffsets(), !l.log.MayLackMore()
	}
	f := p.followers[p.followerIndex(node)].losses
	if f == nil || l.replicator.now >= f.validUntil {
		return nil, false
	}
	return f.lost.Without(segment.OffsetsIn(0, l.log.StartOffset())), true
}

func (l *Replicated) requestLosses(f *follower) {
	p, r := l.partition(), l.replicator
	if f.peer == nil || f.peer.node.unreachable || f.stale {
		return
	}
	if f.losses == nil {
		f.losses = new(followerLosses)
	}
	if r.now >= f.losses.requestAt {
		f.losses.requestAt = r.now + lossRequestInterval
		r.send(f.peer, messageLossRequest, appendPromiseRequest(f.peer.outbox.body, promiseRequest{p.id, p.Promise.Epoch}))
	}
}

// offerRepair tells a follower, after each of its responses, that this leader has an offset that it lacks. The
// follower's own corruption reports have only the first offset of each range.
func (l *Replicated) offerRepair(node core.NodeID, offset core.Offset) {
	p, r := l.partition(), l.replicator
	f := &p.followers[p.followerIndex(node)]
	if f.losses.offered || !l.mayRepair(node) {
		return
	}
	f.losses.offered = true
	r.send(f.peer, messageIntact, appendCorruptionReport(f.peer.outbox.body, corruptionReport{p.id, offset}))
}

// handleLossRequest responds with this replica's local start, and with its lost offsets unless it may have lost more.
func (r *Replicator) handleLossRequest(c *peer, q promiseRequest) {
	_, p := r.find(q.partition)
	if p == nil || p.stored == nil || p.Promise != (Promise{Epoch: q.epoch, Leader: c.Node}) {
		return
	}
	r.respond(c, messageLocalStart, appendLogStart(c.responses.body, logStart{promiseRequest: q, offset: p.stored.log.LocalStart()}))
	if p.stored.log.MayLackMore() {
		return
	}
	p.stored.comparedUntil = r.now + int64(CorruptionReportDelay)
	r.respond(c, messageLosses, appendLossReport(c.responses.body, lossReport{q, p.stored.log.LostOffsets()}))
}

func (r *Replicator) handleLosses(node core.NodeID, report lossReport) {
	_, p, at := r.findFollower(report.partition, node)
	if at < 0 || report.epoch != p.Promise.Epoch || p.followers[at].losses == nil {
		return
	}
	f := p.followers[at].losses
	f.lost, f.validUntil, f.offered = report.lost, r.now+int64(CorruptionReportDelay), false
}

func (r *Replicator) handleLocalStart(node core.NodeID, s logStart) {
	_, p, at := r.findFollower(s.partition, node)
	if at < 0 || s.epoch != p.Promise.Epoch || p.followers[at].losses == nil {
		return
	}
	f := p.followers[at].losses
	f.localStart, f.startValidUntil = s.offset, r.now+int64(CorruptionReportDelay)
}
