package peer

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Router runs this node's control links: it finds the cluster, tracks which nodes are alive, and
// passes the shards' messages. It has no socket, goroutine or clock. Nodes drives it in a broker,
// and the simulator drives it over a simulated network. All calls come from one thread.
type Router struct {
	endpoint

	shards        []mail.NodesLink
	metadataShard core.ShardID // owns the metadata partition

	cluster link.ClusterID
	ticks   int
	seeds   []*seed

	detector  *link.Detector
	published *link.Verdict // the last one that the shards got
	beats     int

	detourTicks map[core.NodeID]int // for how long each node has been reachable only through others
	stalled     []core.NodeID       // the nodes that respond only on their control links

	connectedAt int             // the last tick at which every member was connected
	warned      map[string]bool // rejections that were logged recently

	admissionDeadline int // tick at which a rejection of this data directory becomes final; 0 if none

	deliveries []core.Queue[delivery] // by shard
}

// NewRouter returns a router with no connections. It also creates the routers of the link threads,
// in the field Replication.
func NewRouter(o NodesOptions) *Router {
	shards := o.Mail.Shards
	s := &shared{options: o, log: o.Log, inboxes: make([]inbox, len(shards)),
		clocks: clockMonitor{clock: o.Mail.Clock, log: o.Log, latest: o.Mail.LatestTime, ceiling: o.Mail.ClockCeiling},
		tokens: tokenTable{newest: make(map[core.NodeID]announcedToken)}}
	for i := range shards {
		s.inboxes[i].link = &shards[i]
	}
	for thread := range o.Mail.LinkThreads {
		s.Replication = append(s.Replication, newReplicationRouter(s, thread))
	}
	r := &Router{shards: shards, metadataShard: core.ShardOf(core.MetadataPartition, len(shards)),
		deliveries: make([]core.Queue[delivery], len(shards)), warned: make(map[string]bool),
		detourTicks: make(map[core.NodeID]int)}
	for _, address := range o.Seeds {
		r.seeds = append(r.seeds, &seed{address: address})
	}
	r.init(s, r)
	r.Peers.OnExit = func(node core.NodeID) {
		r.notifyMetadata(&mail.Message{Kind: mail.MessageNodeExited, From: mail.Address{Node: node}})
	}
	r.Peers.OnSilent = func(node core.NodeID) { r.notifyLinkThreads(notice{node: node, kind: noticeSilent}) }
	r.startDetector()
	r.syncLinks()
	r.clocks.newNode = r.cluster == (link.ClusterID{})
	return r
}

// PeersOf returns the Peers of the thread that runs a shard's links, or the control links.
func (r *Router) PeersOf(shard core.ShardID) *link.Peers {
	if shard == link.Control {
		return r.Peers
	}
	return r.Replication[core.LinkThreadOf(shard, len(r.Replication))].Peers
}

// Tick must be called before each tick of Peers.
func (r *Router) Tick() {
	r.ticks++
	r.Send()
	if !slices.ContainsFunc(r.links, func(l *link.Link) bool { return l.Session() == nil }) {
		r.connectedAt = r.ticks
	}
	if r.cluster == (link.ClusterID{}) {
		r.findCluster()
	} else if len(r.links) > 0 {
		r.findMembers()
	}
	r.findStalledLinks()
	r.reportCutLinks()
	r.clocks.tick()
	if r.ticks%warnTicks == 0 {
		clear(r.warned)
	}
	r.releaseCredit()
}

// Send sends the messages that the shards have queued. Call it when a shard wakes the router's
// thread.
func (r *Router) Send() {
	if r.syncLinks() {
		r.kickLinkThreads()
	}
	for i := range r.shards {
		r.sendMessages(core.ShardID(i))
	}
}

// Opened registers a connection.
func (r *Router) Opened(s *link.Session) {
	core.Assert(s.Shard() == link.Control, "the control thread must get only control links")
	r.open = append(r.open, s)
	r.watchMembers()
	r.log.Info("connected to another node", "node", int(s.Peer().Node), "dialed", s.Dialed())
	if !s.Dialed() {
		r.notifyLinkThreads(notice{node: s.Peer().Node})
	}
}

// Closed handles the end of a connection, including another node's refusal to admit this one.
func (r *Router) Closed(s *link.Session, err error) {
	if r.forget(s) {
		r.log.Info("lost the connection to another node", "node", int(s.Peer().Node),
			"reason", err.Error())
	}
	if rejection, ok := errors.AsType[*link.Rejection](err); ok && s.Shard() == link.Control {
		r.handleRejection(rejection)
		r.checkSecondCluster(s, rejection)
	}
}

// Allocate returns a buffer for an incoming message. It is on the heap, because shards may keep
// messages indefinitely.
func (r *Router) Allocate(_ *link.Session, _ core.ShardID, headBytes, bodyBytes int) []byte {
	return make([]byte, headBytes+bodyBytes)
}

// Batch is never called, because a session rejects batches on a control link.
func (r *Router) Batch(*link.Session, *link.Batch) {}

// Acked does nothing, because only the session counts the credit of a control link.
func (r *Router) Acked(*link.Session, *link.Ack) {}
