package link

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// stallMin is the shortest time between two ticks that counts as a stall of this process. A busy machine
// delays ticks by less all the time, which must not keep a short timeout from ever expiring.
const stallMin = 100 * time.Millisecond

// Verdict is a Detector's view of the cluster. It is never modified, so any thread may read it.
type Verdict struct {
	// Silent are the nodes from which this node has heard nothing for their timeout, or to which its
	// replication links are stalled. They are in ascending order.
	Silent []core.NodeID
	// Failed are those of them that a majority of the cluster finds silent. This node is listed too, if its
	// replication links are stalled to a majority that finds it silent and is not cut off itself.
	Failed []core.NodeID
	// Cut are the nodes that are silent, or that find this node silent.
	Cut []core.NodeID
	// Lost equals Cut if this node is cut off from a majority of the cluster, which may then replace its
	// leaders, and is empty otherwise. Nodes that were already down don't count toward that majority.
	Lost []core.NodeID
}

// Detector finds silent nodes within cluster.failure-timeout (see core.FailureTiming). It watches a
// node from the first beat after each new control connection, so it has no opinion on a node that
// sends no beats. All calls come from the control thread, and times are monotonic.
type Detector struct {
	// OnFalseAlarm is called when a silent node continues on the same connections. It gets the length
	// of the silence and the node's new timeout. It may be nil.
	OnFalseAlarm func(node core.NodeID, silence, timeout time.Duration)

	self     core.NodeID
	timing   core.FailureTiming
	activity *Activity
	peers    []*watched // the other members, in ascending order
	verdict  *Verdict
	changed  bool // the verdict may be outdated

	tickedAt int64
	// resumeAt is when silence counts again after this process has stalled.
	resumeAt int64
}

// watched is what a Detector knows about another member.
type watched struct {
	node   core.NodeID
	active *atomic.Bool // it has sent something since the last tick

	connected bool // it has had a control connection
	beating   bool // it has sent a beat since its newest control connection opened
	last      Beat
	lastAt    int64
	silence   time.Duration
	silent    bool
	stalled   bool          // see SetStalled
	trip      time.Duration // the round-trip time, without stalls
	patience  patience
}

// NewDetector returns a detector that watches no node yet.
func NewDetector(self core.NodeID, timing core.FailureTiming, activity *Activity) *Detector {
	return &Detector{self: self, timing: timing, activity: activity, verdict: &Verdict{}}
}

// SetMembers sets the cluster's other nodes.
func (d *Detector) SetMembers(others []core.NodeID) {
	var peers []*watched
	for _, node := range slices.Sorted(slices.Values(others)) {
		p := d.find(node)
		if p == nil {
			p = &watched{node: node, active: d.activity.of(node)}
		}
		peers = append(peers, p)
	}
	d.peers, d.changed = peers, true
}

func (d *Detector) find(node core.NodeID) *watched {
	for _, p := range d.peers {
		if p.node == node {
			return p
		}
	}
	return nil
}

// Connected records a new control connection. The node has restarted or has been away for long, so
// its silence was no false alarm.
func (d *Detector) Connected(node core.NodeID) {
	if p := d.find(node); p != nil {
		p.connected, p.beating, p.silent, p.silence, p.last = true, false, false, 0, Beat{}
		d.changed = true
	}
}

// SetStalled sets whether the replication links to a node have stopped working. That node then counts as silent,
// although its beats arrive.
func (d *Detector) SetStalled(node core.NodeID, stalled bool) {
	if p := d.find(node); p != nil && p.stalled != stalled {
		p.stalled, d.changed = stalled, true
	}
}

// Receive handles a member's beat.
func (d *Detector) Receive(node core.NodeID, beat *Beat, now int64) {
	p := d.find(node)
	if p == nil {
		return
	}
	p.active.Store(true)
	if p.beating && beat.SentAt < p.last.SentAt { // a beat on the other connection has overtaken it
		return
	}
	d.changed = d.changed || !slices.Equal(p.last.Silent, beat.Silent)
	silent := append(p.last.Silent[:0], beat.Silent...)
	p.last, p.lastAt, p.beating = *beat, now, true
	p.last.Silent = silent
	if trip := time.Duration(now - beat.Echo); beat.Echo != 0 && trip > 0 && trip < core.FailureTimeoutMax {
		p.measure(trip)
	}
}

// measure updates the round-trip time. It falls at once and rises slowly, so that a stall hardly counts.
func (p *watched) measure(trip time.Duration) {
	if p.trip == 0 || trip < p.trip {
		p.trip = trip
	} else {
		p.trip += (trip - p.trip) / 16
	}
}

// Beat returns the next beat for a node.
func (d *Detector) Beat(to core.NodeID, now int64) Beat {
	beat := Beat{Timeout: d.timing.Timeout, SentAt: now, Silent: d.verdict.Silent}
	if p := d.find(to); p != nil && p.beating {
		beat.Echo = p.last.SentAt + now - p.lastAt
	}
	return beat
}

// Tick measures each node's silence. Call it every core.FailureTiming.BeatInterval.
func (d *Detector) Tick(now int64) {
	passed := d.listened(now)
	for _, p := range d.peers {
		switch heard := p.active.Swap(false); {
		case !p.beating:
		case heard:
			d.endSilence(p, now)
		default:
			p.silence += passed
			if !p.silent && d.gap(p) >= d.timeout(p, now) {
				p.silent, d.changed = true, true
			}
		}
	}
}

// listened returns how much of the time since the last tick counts as silence. Whatever has stalled this
// process may have stalled its peers too, so they get as long again to resume.
func (d *Detector) listened(now int64) time.Duration {
	interval, passed := d.timing.BeatInterval(), time.Duration(now-d.tickedAt)
	if d.tickedAt == 0 {
		passed = 0
	}
	d.tickedAt = now
	if late := passed - max(2*interval, stallMin); late > 0 {
		d.resumeAt = max(d.resumeAt, now+int64(min(late, core.FailureTimeoutMax)))
	}
	if now < d.resumeAt {
		return 0
	}
	return min(passed, 2*interval)
}

// gap estimates for how long a node has sent nothing. Its last input came some time before the tick that
// noticed it.
func (d *Detector) gap(p *watched) time.Duration { return p.silence + d.timing.BeatInterval()/2 }

func (d *Detector) endSilence(p *watched, now int64) {
	if gap := d.gap(p); gap < core.FailureTimeoutMax { // no timeout would have covered a longer one
		p.patience.learn(gap, d.normalTimeout(p), now)
		if p.silent && d.OnFalseAlarm != nil {
			d.OnFalseAlarm(p.node, gap, d.timeout(p, now))
		}
	}
	d.changed = d.changed || p.silent
	p.silence, p.silent = 0, false
}

// normalTimeout returns the larger of the two nodes' settings, plus the time that TCP needs to notice a
// lost packet and send it again.
func (d *Detector) normalTimeout(p *watched) time.Duration {
	return min(max(d.timing.Timeout, p.last.Timeout)+2*p.trip, core.FailureTimeoutMax)
}

func (d *Detector) timeout(p *watched, now int64) time.Duration {
	return max(d.normalTimeout(p), p.patience.at(now))
}

// LongestTimeout returns the longest timeout that currently applies to any node. A node that sends no beats,
// because its own setting is the highest, fails only when it is down.
func (d *Detector) LongestTimeout(now int64) time.Duration {
	longest := d.timing.Timeout
	for _, p := range d.peers {
		if p.beating {
			longest = max(longest, d.timeout(p, now))
		} else if p.connected {
			return core.FailureTimeoutMax
		}
	}
	return longest
}

// Unsteady counts the nodes whose timeout is raised because they have been silent repeatedly. It also
// returns the lowest of their IDs, or 0.
func (d *Detector) Unsteady(now int64) (count int, first core.NodeID) {
	for _, p := range d.peers {
		if now < p.patience.unsteadyUntil {
			count, first = count+1, cmp.Or(first, p.node)
		}
	}
	return count, first
}

// Verdict returns the current verdict. The pointer stays the same until the verdict changes.
func (d *Detector) Verdict() *Verdict {
	if !d.changed {
		return d.verdict
	}
	d.changed = false
	v, down, accusers := &Verdict{}, 0, 0
	for _, p := range d.peers {
		accuses := slices.Contains(p.last.Silent, d.self)
		// A node that is itself cut off from a majority would be no better as the controller.
		if accuses && p.stalled && !p.silent && !d.isMajority(len(p.last.Silent)) {
			accusers++
		}
		if p.silent || p.stalled {
			v.Silent = append(v.Silent, p.node)
			if p.silence >= core.FailureTimeoutMax {
				down++
			}
			if d.isMajority(1 + d.witnesses(p.node)) {
				v.Failed = append(v.Failed, p.node)
			}
		}
		if p.silent || p.stalled || accuses {
			v.Cut = append(v.Cut, p.node)
		}
	}
	if d.isMajority(accusers) { // Raft still works, so this node may be the controller
		v.Failed = append(v.Failed, d.self)
	}
	if d.isMajority(len(v.Cut) - down) {
		v.Lost = v.Cut
	}
	old := d.verdict
	if !slices.Equal(v.Silent, old.Silent) || !slices.Equal(v.Failed, old.Failed) ||
		!slices.Equal(v.Cut, old.Cut) || !slices.Equal(v.Lost, old.Lost) {
		d.verdict = v
	}
	return d.verdict
}

// FindsSilent reports whether another node's last beat listed a node as silent.
func (d *Detector) FindsSilent(other, node core.NodeID) bool {
	p := d.find(other)
	return p != nil && slices.Contains(p.last.Silent, node)
}

// witnesses counts the other nodes that find a node silent, and are not silent themselves.
func (d *Detector) witnesses(node core.NodeID) (count int) {
	for _, p := range d.peers {
		if !p.silent && !p.stalled && slices.Contains(p.last.Silent, node) {
			count++
		}
	}
	return count
}

func (d *Detector) isMajority(nodes int) bool { return 2*nodes > len(d.peers)+1 }
