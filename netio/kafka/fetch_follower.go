package kafka

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A consumer that sets client.rack reads from a replica in that rack (KIP-392). The leader redirects
// it to the follower, which serves the records that it knows to be committed. A follower that cannot
// do so names the leader as the preferred replica, and the consumer goes back there.

const (
	// redirectCooldown is the minimum time between two redirects of a consumer to a follower. If
	// the consumer comes back sooner, the leader serves it. Otherwise, a follower that rejects the
	// consumer would send it back and forth forever, and it would read nothing.
	redirectCooldown = int64(30 * time.Second)

	// redirectsMax bounds the redirects that a connection remembers. Beyond it, the leader serves the
	// partitions until older entries expire.
	redirectsMax = 10_000
)

// redirects holds, by partition, the Reactor.Uptime before which a connection is not redirected.
type redirects struct {
	until   map[core.PartitionID]int64
	sweepAt int64 // when expire next looks for expired entries
}

func (r *redirects) allow(id core.PartitionID, now int64) bool {
	until, known := r.until[id]
	return now >= until && (known || len(r.until) < redirectsMax)
}

func (r *redirects) record(id core.PartitionID, now int64) {
	if r.until == nil {
		r.until = make(map[core.PartitionID]int64)
	}
	r.until[id] = now + redirectCooldown
}

// expire periodically frees the entries that have expired.
func (r *redirects) expire(now int64) {
	if r.until == nil || now < r.sweepAt {
		return
	}
	before := len(r.until)
	if maps.DeleteFunc(r.until, func(_ core.PartitionID, until int64) bool { return now >= until }); len(r.until) < before {
		r.until = core.CompactMap(r.until)
	}
	r.sweepAt = now + redirectCooldown/4
}

// decodeRack reads the client's rack, which follows the topics in the request. It ignores a rack that no
// node is in, and any rack if follower fetching is off.
func (f *fetch) decodeRack() {
	r := f.session.reactor
	if f.header.version < 11 || !r.settings.FollowerFetching {
		return
	}
	rack, brokers := f.in.text(f.header.flexible, fieldsBytesMax), r.View().Brokers()
	for i := range brokers {
		if brokers[i].Rack == string(rack) {
			f.rack = brokers[i].Rack
		}
	}
}

// route decides which replica serves a part: this node as the leader or as a follower, a follower in
// the client's rack, or the leader on another node.
func (f *fetch) route(p *fetchPart) {
	r, rack := f.session.reactor, f.rack
	own := r.settings.NodeID
	switch epoch := expectedEpoch(p.partition, p.epoch); {
	case p.partition.Leader == own:
		if len(rack) > 0 && !r.inRack(own, rack) && f.session.redirects.allow(p.partition.ID, r.Uptime()) {
			p.preferred = f.session.followerIn(rack, p.partition)
		}
	case len(rack) == 0 || !r.inRack(own, rack) || epoch >= 0 && epoch != p.partition.LeaderEpoch:
		if e := r.CheckMayLead(p.partition); e != nil {
			f.fail(p, e)
		}
	default:
		if p.follower = true; !slices.Contains(p.partition.Voters, own) { // its replica has moved away
			f.fail(p, r.CheckLeader(p.partition))
		} else {
			f.session.misrouting.reset()
		}
	}
}

func (r *reactor) inRack(node core.NodeID, rack string) bool {
	b := core.FindBroker(r.View().Brokers(), node)
	return b != nil && b.Rack == rack
}

// followerIn returns a follower in the rack that is not known to lag, or 0. A follower serves reads
// only while it is in contact with every other replica.
func (s *session) followerIn(rack string, p *core.TopicPartition) (found core.NodeID) {
	r := s.reactor
	for _, node := range p.Voters {
		switch {
		case r.settings.Unreachable(node):
			return 0
		case r.inRack(node, rack) && core.FindBroker(r.View().Brokers(), node).Address(s.listener()) != "" &&
			!r.knownToLag(p.ID, node):
			found = node
		}
	}
	return found
}

// leaderEpoch returns the leader epoch for a part's shard request.
func (p *fetchPart) leaderEpoch() core.LeaderEpoch {
	if p.follower {
		return proto.LeaderEpochAnyReplica
	}
	return expectedEpoch(p.partition, p.epoch)
}
