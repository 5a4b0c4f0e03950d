package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// anyStagger is how long a dial may take before the next broker is dialed in parallel.
const anyStagger = 250 * time.Millisecond

// Cluster tracks the brokers and topics. It is safe for concurrent use.
type Cluster struct {
	options     *conn.Options
	roleOptions [roleCount]conn.Options // each has its own keepalive
	seeds       []string
	backoff     conn.Backoff
	metadataAge time.Duration

	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	goroutines sync.WaitGroup

	hook     func(Event) // the application's callback, or nil
	reportMu sync.Mutex
	ends     sync.WaitGroup // goroutines waiting to report a connection's end

	mu        sync.Mutex
	closed    bool
	id        string        // the cluster's
	epoch     uint64        // of the newest metadata seen
	limits    *proto.Limits // of the most recently connected broker, or nil
	brokers   map[uint32]proto.MetadataBroker
	responded map[uint32]string // the address at which each broker last responded
	links     map[linkKey]*Link
	conns     map[*conn.Conn]struct{} // open or just closed
	topics    map[string]*Topic
	lookups   map[string]*lookup
	watchers  map[int]func(*Topic)
	watchID   int
	moved     chan struct{} // closed and replaced when a leader changes

	watches    [2]leaderWatch
	watching   bool      // the watches have started
	readAt     uint64    // no cached topic is from an earlier metadata epoch
	rejectedAt time.Time // when a connection was last rejected; zero if one has succeeded since
}

// linkKey is a broker by its id, or a seed by its address, in a role.
type linkKey struct {
	role Role
	node uint32 // 0 for a seed
	seed string // its address, when node is 0
}

// New returns a Cluster that has not connected yet. hook receives connection events and may be nil.
func New(seeds []string, backoff conn.Backoff, metadataAge time.Duration, o *conn.Options,
	hook func(Event)) *Cluster {
	ctx, cancel := context.WithCancel(context.Background())
	c := &Cluster{
		options:     o,
		hook:        hook,
		seeds:       seeds,
		backoff:     backoff,
		metadataAge: metadataAge,
		ctx:         ctx,
		cancel:      cancel,
		brokers:     map[uint32]proto.MetadataBroker{},
		responded:   map[uint32]string{},
		links:       map[linkKey]*Link{},
		conns:       map[*conn.Conn]struct{}{},
		topics:      map[string]*Topic{},
		lookups:     map[string]*lookup{},
		watchers:    map[int]func(*Topic){},
		moved:       make(chan struct{}),
	}
	for role := range c.roleOptions {
		c.roleOptions[role] = *o
		c.roleOptions[role].Patience = o.Patience.Clone()
	}
	return c
}

// ExpectResponses shortens the keepalive of a role's connections for a caller that needs responses within
// the given time.
func (c *Cluster) ExpectResponses(role Role, within time.Duration) {
	c.roleOptions[role].Patience.Expect(within)
}

// Close closes every connection and waits for all goroutines. It must not be called from a
// request's Done.
func (c *Cluster) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.cancel()
	c.goroutines.Wait()
	c.mu.Lock()
	conns := maps.Clone(c.conns)
	c.mu.Unlock()
	for live := range conns {
		live.Close()
	}
	c.ends.Wait()
}

// goroutine runs f with a context that Close cancels. It returns false if already closed.
func (c *Cluster) goroutine(f func(ctx context.Context)) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.goroutines.Go(func() { f(c.ctx) })
	return true
}

// Link returns the link to a broker for a role.
func (c *Cluster) Link(role Role, node uint32) *Link {
	return c.link(linkKey{role: role, node: node})
}

func (c *Cluster) link(key linkKey) *Link {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.links[key]
	if l == nil {
		l = &Link{cluster: c, linkKey: key}
		c.links[key] = l
	}
	return l
}

// addresses returns a broker's advertised address and the address at which it last responded, which
// is empty if it never has.
func (c *Cluster) addresses(node uint32) (advertised, responded string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, ok := c.brokers[node]
	if !ok {
		return "", "", fmt.Errorf("the address of node %d is unknown; check that the node has the listener that this client uses", node)
	}
	return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), c.responded[node], nil
}

// connected registers a new connection, or returns an error to reject it.
func (c *Cluster) connected(l *Link, new *conn.Conn) error {
	hello := new.Hello
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.conns, func(old *conn.Conn, _ struct{}) bool { return old.Err() != nil })
	if c.closed {
		return conn.ErrClosed
	}
	if c.id != "" && c.id != hello.ClusterID {
		if l.node != 0 && c.responded[l.node] != new.Address { // another cluster, at an address where this broker never responded
			return fmt.Errorf("%s, the advertised address of node %d, belongs to cluster %q instead of %q; check the node's network.advertised-host and network.advertised-port",
				new.Address, l.node, hello.ClusterID, c.id)
		}
		if len(c.conns) > 0 {
			return fmt.Errorf("the broker list mixes two clusters: %s belongs to %q, and the other brokers belong to %q",
				new.Address, hello.ClusterID, c.id)
		}
		// No broker of the old cluster remains. The cluster was recreated, so the cached state is
		// invalid.
		c.options.Logger.Warn("the cluster ID changed; discarding cached metadata", "was", c.id, "is", hello.ClusterID)
		c.epoch, c.readAt = 0, 0
		clear(c.topics)
		clear(c.brokers)
		clear(c.responded)
	}
	if l.node != 0 && l.node != hello.NodeID {
		return &otherBroker{new.Address, hello.NodeID, l.node}
	}
	c.id = hello.ClusterID
	c.limits = &hello.Limits
	c.conns[new] = struct{}{}
	c.responded[hello.NodeID] = new.Address
	return nil
}

// Any returns a connection to any broker, dialing if necessary. It retries until ctx is done.
func (c *Cluster) Any(ctx context.Context) (*conn.Conn, error) {
	var lastErr error
	for {
		if live := c.open(); live != nil {
			return live, nil
		}
		live, err := first(ctx, c.candidates())
		if err == nil {
			return live, nil
		}
		if errors.Is(err, conn.ErrClosed) || conn.IsRejected(err) {
			return nil, err
		}
		if ctx.Err() != nil {
			if lastErr == nil {
				return nil, err
			}
			return nil, gaveUp(ctx.Err(), lastErr)
		}
		lastErr = err
	}
}

// Connected reports whether the client has an open connection to any broker.
func (c *Cluster) Connected() bool { return c.open() != nil }

// open returns an open connection, or nil. It prefers a broker that a watch has found responsive and up to date.
func (c *Cluster) open() *conn.Conn {
	if live := c.watched(); live != nil {
		return live
	}
	for _, l := range c.candidates() {
		if live := l.Current(); live != nil {
			return live
		}
	}
	return nil
}

// OverSocket reports whether the seed is a node's admin socket.
func (c *Cluster) OverSocket() bool { return c.options.Socket != "" }

// candidates are the links that Any may use: connected ones first, then brokers and seeds in random
// order.
func (c *Cluster) candidates() []*Link {
	if c.OverSocket() { // the other nodes don't give this client the socket's permissions
		return []*Link{c.link(linkKey{role: RoleProduce, seed: c.options.Socket})}
	}
	c.mu.Lock()
	keys := make([]linkKey, 0, len(c.brokers)+len(c.seeds))
	known := map[string]bool{}
	for node, b := range c.brokers {
		keys = append(keys, linkKey{role: RoleProduce, node: node})
		known[net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))] = true
	}
	for _, seed := range c.seeds {
		if !known[seed] {
			keys = append(keys, linkKey{role: RoleProduce, seed: seed})
		}
	}
	c.mu.Unlock()
	rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	links := make([]*Link, len(keys))
	for i, key := range keys {
		links[i] = c.link(key)
	}
	return links
}

// first returns the first connection that any of the links establishes. Each link starts dialing
// when the previous one has failed or is slow.
func first(ctx context.Context, links []*Link) (*conn.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes := make(chan outcome, len(links))
	started := 0
	start := func() {
		l := links[started]
		started++
		go func() {
			live, err := l.Get(ctx)
			outcomes <- outcome{live, err}
		}()
	}
	var errs []error
	for len(errs) < len(links) {
		var stagger <-chan time.Time
		if started == len(errs) {
			start()
		}
		if started < len(links) {
			stagger = time.After(anyStagger)
		}
		select {
		case o := <-outcomes:
			if o.err == nil {
				return o.conn, nil
			}
			errs = append(errs, o.err)
		case <-stagger:
			start()
		}
	}
	return nil, allFailed(errs)
}

// Limits returns the limits of the most recently connected broker, or nil before any connection.
func (c *Cluster) Limits() *proto.Limits {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.limits
}
