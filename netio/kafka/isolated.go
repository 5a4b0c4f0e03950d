package kafka

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A node that is cut off from its peers, or whose disk hangs, still has metadata that names it as a leader. It can't
// know its successors or any new topics, so it has to make clients ask another node. A lookup is a Metadata or
// FindCoordinator request.
//
// The node reports that it doesn't know those leaders, and lists all brokers. Java and librdkafka then repeat the lookup
// on a connection that they already have, which may be only this one, so the node closes it. Each connection's first
// lookup gets a response, because the node may be the only one that a new client or a tool can reach.

const (
	// A lookup counts as a retry if it comes between lookupRetryMin and lookupRetryMax after the first that failed.
	// Clients back off for 100 ms to a second. Tools send their requests together, or poll less often.
	lookupRetryMin = int64(50 * time.Millisecond)
	lookupRetryMax = int64(2 * time.Second)

	// franzRefusalTime is how long a node turns franz-go away after it was cut off. A franz-go producer waits 5 seconds
	// after any metadata response, even one with errors, but it tries another broker if it gets no response. The time
	// is short, because the client can't use this node for anything else meanwhile.
	franzRefusalTime = int64(1500 * time.Millisecond)
)

var errCutOff = &proto.Error{Code: proto.CodeNotLeader, Text: "this node is cut off from the other nodes, or far behind them; ask one of them"}

// mayBeDeposed reports whether this node leads a partition, but would not learn of a successor. Either its silent
// replicas are enough to replace it, or the other nodes have left it behind.
func (r *reactor) mayBeDeposed(p *core.TopicPartition) bool {
	count := 0
	for _, silent := range r.Silent() {
		if slices.Contains(p.Voters, silent.Node) {
			count++
		}
	}
	return p.Leader == r.settings.NodeID && (2*count > len(p.Voters) || len(p.Voters) > 1 && r.LeftBehindBy() != 0)
}

// refusesFranz reports whether the client is franz-go, and this node has just been cut off.
func (s *session) refusesFranz() bool {
	r := s.reactor
	return s.isFranz && r.IsCutOff() &&
		slices.ContainsFunc(r.Silent(), func(n mail.LostNode) bool { return r.Now()-n.At < franzRefusalTime })
}

// lookups tracks the responses to a connection's lookups.
type lookups struct {
	// answered is set after the first response to any request other than ApiVersions. If the connection closes before
	// that, franz-go suspects missing credentials and fails the application's messages.
	answered bool
	failed   bool  // a response has lacked a leader because this node is cut off
	failedAt int64 // Reactor.Uptime of the first such response in the latest series
	// unreplicated is set if the client has used a partition that needs no other node.
	unreplicated bool
	// coordinated is set if this node coordinates the group that the client used last. franz-go keeps its coordinator
	// until it gets NOT_COORDINATOR, so it needs the connection. Its consumers retry a failed lookup quickly anyway.
	coordinated bool
}

// admitLookup is called before the response to a lookup, which fails if this node may be deposed or have missed a topic.
// It returns false if it has closed the connection instead.
func (s *session) admitLookup(fails bool) bool {
	l, now := &s.lookups, s.reactor.Uptime()
	repeated := l.failed && now-l.failedAt <= lookupRetryMax
	leaves := repeated && now-l.failedAt >= lookupRetryMin || l.answered && !l.coordinated && s.refusesFranz()
	if fails && leaves && !s.hasWork() {
		s.end("this node is cut off from the other nodes, so the client must ask one of them for the leaders", nil)
		return false
	}
	if fails && !repeated {
		l.failed, l.failedAt = true, now
	}
	return true
}

// hasWork reports whether closing the connection during a lookup would lose a response, or interrupt something that
// can still succeed. A share consumer's leases end with its connection, but its acks would count after a false alarm.
func (s *session) hasWork() bool {
	return s.lookups.unreplicated || s.exchanges.Len() > 1 || s.conn.HasUnsentRecords() ||
		s.share != nil && slices.ContainsFunc(s.share.parts, s.share.hasLeases)
}
