package peer

import (
	"errors"
	"log/slog"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Router connects this node's shards to its sessions with other nodes. It has no socket, goroutine
// or clock. Nodes drives it in a broker, and the simulator drives it over a simulated network. All
// calls come from one thread.
type Router struct {
	// Peers receives the connections and decides when to dial.
	Peers *link.Peers

	options       NodesOptions
	shards        []mail.NodesLink
	metadataShard core.ShardID // owns the metadata partition
	log           *slog.Logger

	view    core.View
	cluster link.ClusterID
	ticks   int
	seeds   []*seed
	links   []*link.Link // to the nodes in the metadata

	clocks clockMonitor
	tokens map[core.NodeID]announcedToken

	connectedAt int             // the last tick at which every member was connected
	warned      map[string]bool // refusals that were logged recently

	admissionDeadline int // tick at which a refusal of this data directory becomes final; 0 if none

	open      []*connection // oldest first
	bySession map[*link.Session]*connection
	byID      map[uint64]*connection
	lastID    uint64
	acked     []*link.Session // with acks to be written

	deliveries []core.Queue[delivery] // by shard
}

// connection is an open session.
type connection struct {
	*link.Session
	id uint64
	// slab holds the incoming frame. It comes from a shard's arena.
	slab  *core.Slab
	arena mail.Arena
}

// NewRouter returns a router with no connections.
func NewRouter(o NodesOptions) *Router {
	shards := len(o.Mail.Shards)
	r := &Router{options: o, shards: o.Mail.Shards, log: o.Log,
		metadataShard: core.ShardOf(core.MetadataPartition, shards),
		deliveries:    make([]core.Queue[delivery], shards),
		bySession:     make(map[*link.Session]*connection), byID: make(map[uint64]*connection),
		clocks: clockMonitor{clock: o.Mail.Clock, log: o.Log, latest: o.Mail.LatestTime},
		warned: make(map[string]bool)}
	r.tokens = make(map[core.NodeID]announcedToken)
	for _, address := range o.Seeds {
		r.seeds = append(r.seeds, &seed{address: address})
	}
	r.Peers = link.NewPeers(link.Self{
		Hello: link.Hello{Node: o.Node, DirectoryID: o.DirectoryID, Start: o.Start,
			History: o.History, Recovering: o.Mail.Recovering, Name: o.ClusterName,
			Levels: link.Levels{Oldest: core.LevelCluster, Newest: core.LevelNewest},
			Shards: shards, Credit: o.Mail.Credit},
		Registered: r.registered, Refuse: r.checkPeer, Clocks: &r.clocks,
	}, r)
	r.Peers.OnExit = r.peerDisconnected
	r.syncLinks()
	r.clocks.newNode = r.cluster == (link.ClusterID{})
	return r
}

// Tick must be called before each tick of Peers.
func (r *Router) Tick() {
	r.ticks++
	r.Send()
	if !slices.ContainsFunc(r.links, func(l *link.Link) bool {
		return l.Shard == link.Control && l.Session() == nil
	}) {
		r.connectedAt = r.ticks
	}
	if r.cluster == (link.ClusterID{}) {
		r.findCluster()
	} else if len(r.links) > 0 {
		r.findMembers()
	}
	r.clocks.tick()
	if r.ticks%warnTicks == 0 {
		clear(r.warned)
	}
	r.releaseCredit()
}

// Send sends the messages and packets that the shards have queued. Call it when a shard wakes the
// router's thread.
func (r *Router) Send() {
	r.syncLinks()
	for i := range r.shards {
		r.sendMessages(core.ShardID(i))
		r.sendPackets(core.ShardID(i))
	}
	for _, s := range r.acked {
		s.Flush()
	}
	clear(r.acked)
	r.acked = r.acked[:0]
}

// Flush makes the received packets visible to the shards, and wakes each receiving shard once. Call
// it after every event.
func (r *Router) Flush() {
	for i := range r.shards {
		if s := &r.shards[i]; s.Received.Flush() {
			s.Shard.Kick()
		}
	}
}

// Opened registers a connection.
func (r *Router) Opened(s *link.Session) {
	r.lastID++
	c := &connection{Session: s, id: r.lastID}
	r.open, r.bySession[s], r.byID[c.id] = append(r.open, c), c, c
	if s.Shard() == link.Control {
		r.log.Info("connected to another node", "node", int(s.Peer().Node), "dialed", s.Dialed())
		return
	}
	r.announce(c, mail.PacketOpened)
}

// Message is called with a message from a shard on another node, and passes it to a local shard.
func (r *Router) Message(s *link.Session, m *link.Message) {
	if s.Shard() == link.Control {
		r.receiveMessage(s, m)
		return
	}
	c := r.bySession[s]
	p := c.packet(mail.PacketMessage)
	p.Peer, p.Message, p.Body, p.Cost = m.From, m.Kind, m.Body, m.Cost
	p.Slab, c.slab = c.slab, nil
	r.shards[m.To.Shard].Received.Put(p)
}

// Closed handles the end of a connection, including another node's refusal to admit this one.
func (r *Router) Closed(s *link.Session, err error) {
	if c := r.bySession[s]; c != nil {
		r.removeConnection(c, err)
	}
	var refusal *link.Refusal
	if errors.As(err, &refusal) && s.Shard() == link.Control {
		r.handleRefusal(refusal)
	}
}

func (r *Router) removeConnection(c *connection, err error) {
	r.open = slices.DeleteFunc(r.open, func(other *connection) bool { return other == c })
	delete(r.bySession, c.Session)
	delete(r.byID, c.id)
	if c.slab != nil {
		c.arena.Discard(c.slab)
	}
	if c.Shard() == link.Control {
		r.log.Info("lost the connection to another node", "node", int(c.Peer().Node),
			"reason", err.Error())
		return
	}
	r.log.Debug("a replication link closed", "node", int(c.Peer().Node),
		"shard", int(c.Shard()), "dialed", c.Dialed(), "reason", err.Error())
	r.announce(c, mail.PacketClosed)
}
