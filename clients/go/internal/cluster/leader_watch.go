package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// A dead or partitioned leader cannot name its successor. A client of a cluster therefore keeps a METADATA request
// waiting at two brokers, which respond when leaders change. If one of them fails, the other reports it.
const (
	// watchInterval is the least time between a watch's requests, unless a response has news. It matters when
	// brokers reject the requests or don't wait.
	watchInterval = 250 * time.Millisecond

	// watchTimeout limits one round of a watch. The broker waits for up to a second of it.
	watchTimeout = 2 * time.Second

	// pingWait is how long a broker that is no longer needed may take to show that it is alive.
	pingWait = 1500 * time.Millisecond

	// rejectionPause is the least time from a rejected connection to a watch's next attempt to connect.
	rejectionPause = time.Minute
)

// leaderWatch is the state of one watch. The cluster's lock guards it.
type leaderWatch struct {
	link  *Link
	live  *conn.Conn // on which the last round succeeded, or nil
	epoch uint64     // that the broker reported in that round
}

// startWatchesLocked starts the watches once the cluster is known to have several brokers.
func (c *Cluster) startWatchesLocked() {
	if c.watching || c.closed || len(c.brokers) < 2 {
		return
	}
	c.watching = true
	for i := range c.watches {
		c.goroutines.Go(func() { c.watchLeaders(&c.watches[i]) })
	}
}

// watchLeaders runs a watch until the client is closed. It pauses first, so that a short-lived client opens no
// connection for it.
func (c *Cluster) watchLeaders(w *leaderWatch) {
	var link *Link
	failed := true
	for next := time.Now().Add(watchInterval); sleep(c.ctx, time.Until(next)) == nil; {
		next = time.Now().Add(watchInterval)
		if failed {
			if link = c.moveWatch(w); link == nil {
				continue
			}
		}
		news, err := c.watchOnce(w, link)
		if news {
			next = time.Now()
		}
		if err != nil {
			c.mu.Lock()
			w.live = nil
			c.mu.Unlock()
		}
		failed = err != nil
	}
}

// moveWatch assigns a watch to a random broker that no watch has, and returns its link. A new watch prefers a broker
// that is connected already. If there is no other broker, the watch stays where it is, which may be nowhere.
func (c *Cluster) moveWatch(w *leaderWatch) *Link {
	links := c.candidates()
	if !c.OverSocket() { // a seed may be another name for the broker of the other watch
		links = slices.DeleteFunc(links, func(l *Link) bool { return l.node == 0 })
	}
	connected := slices.DeleteFunc(slices.Clone(links), func(l *Link) bool { return l.Current() == nil })
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.link == nil {
		links = append(connected, links...)
	}
	if i := slices.IndexFunc(links, func(l *Link) bool { return l != c.watches[0].link && l != c.watches[1].link }); i >= 0 {
		w.link = links[i]
	}
	return w.link
}

// watchOnce waits for a broker's response, and follows the new leaders if it reports any.
func (c *Cluster) watchOnce(w *leaderWatch, link *Link) (news bool, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, watchTimeout)
	defer cancel()
	live, err := c.connectWatch(ctx, link)
	if err != nil {
		return false, err
	}
	defer func() {
		if errors.Is(err, context.DeadlineExceeded) {
			c.leaveIfSilent(live)
		}
	}()
	c.mu.Lock()
	known := c.readAt
	c.mu.Unlock()
	m, err := conn.Call[proto.MetadataResponse](ctx, live,
		&proto.MetadataRequest{Selection: proto.TopicSelectionIDs, WatchEpoch: known})
	if err != nil {
		return false, err
	}
	c.Learn(m)
	c.mu.Lock()
	w.live, w.epoch = live, m.MetadataEpoch
	c.mu.Unlock()
	if news = !m.SameLeaders && m.MetadataEpoch > known; news {
		if err := c.readTopics(live, m.MetadataEpoch); err != nil {
			return false, err
		}
	}
	c.checkOthers(live, m.SilentNodes, news)
	return news, nil
}

// connectWatch returns a link's connection. Brokers audit every rejected login, so after one a watch leaves connecting
// to the application's calls. Only a client that is still connected elsewhere tries again, because it needs its watches.
func (c *Cluster) connectWatch(ctx context.Context, link *Link) (*conn.Conn, error) {
	if live := link.Current(); live != nil {
		return live, nil
	}
	c.mu.Lock()
	rejectedAt := c.rejectedAt
	c.mu.Unlock()
	if !rejectedAt.IsZero() && (time.Since(rejectedAt) < rejectionPause || !c.Connected()) {
		return nil, ErrUnreachable
	}
	return link.Get(ctx)
}

// noteAttempt records the result of any attempt to connect, for connectWatch.
func (c *Cluster) noteAttempt(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.rejectedAt = time.Time{}
	} else if conn.IsRejected(err) || errors.Is(err, proto.CodeTooManyConnections) {
		c.rejectedAt = time.Now()
	}
}

// readTopics refreshes the cached topics that are older than an epoch, from a broker that has reached it.
func (c *Cluster) readTopics(live *conn.Conn, epoch uint64) error {
	ctx, cancel := context.WithTimeout(c.ctx, watchTimeout)
	defer cancel()
	request := &proto.MetadataRequest{Selection: proto.TopicSelectionIDs} // names could create a deleted topic again
	c.mu.Lock()
	c.readAt = max(c.readAt, epoch) // before the requests, because Learn may lower it meanwhile
	for _, t := range c.topics {
		if t.Epoch < epoch {
			request.IDs = append(request.IDs, t.ID)
		}
	}
	c.mu.Unlock()
	for more := len(request.IDs) > 0; more; more = len(request.Cursor) > 0 {
		m, err := conn.Call[proto.MetadataResponse](ctx, live, request)
		if err != nil {
			c.mu.Lock()
			c.readAt = 0
			c.mu.Unlock()
			return err
		}
		c.Learn(m)
		request = &proto.MetadataRequest{Selection: request.Selection, IDs: request.IDs, Cursor: m.Cursor}
	}
	return nil
}

// checkOthers closes connections to silent brokers after a watch's response, so that their requests are retried
// elsewhere. A broker without news may itself be cut off, so a PING must confirm its list of silent nodes.
func (c *Cluster) checkOthers(watched *conn.Conn, silentNodes []uint32, news bool) {
	c.mu.Lock()
	conns := slices.Collect(maps.Keys(c.conns))
	c.mu.Unlock()
	for _, live := range conns {
		switch silent := slices.Contains(silentNodes, live.Hello.NodeID); {
		case live == watched:
		case news && silent && !c.leads(live.Hello.NodeID, 0):
			live.GiveUp()
		case news || silent:
			c.leaveIfSilent(live)
		}
	}
}

// leaveIfSilent closes a connection unless its broker responds to a PING. It keeps the connection while the broker
// leads a replicated partition, because the cluster decides when that leader has failed.
func (c *Cluster) leaveIfSilent(live *conn.Conn) {
	if !c.leads(live.Hello.NodeID, 2) {
		live.GiveUpUnlessHeard(pingWait)
	}
}

// leads reports whether a broker leads a cached partition with at least the given number of replicas.
func (c *Cluster) leads(node uint32, replicasMin int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.topics {
		if slices.ContainsFunc(t.Partitions, func(p Partition) bool {
			return p.Leader == node && len(p.Replicas) >= replicasMin
		}) {
			return true
		}
	}
	return false
}

// watched returns the connection of the working watch that has seen the newest metadata, or nil.
func (c *Cluster) watched() (newest *conn.Conn) {
	c.mu.Lock()
	watches := c.watches
	c.mu.Unlock()
	var epoch uint64
	for _, w := range watches {
		if w.live != nil && w.live.Err() == nil && w.epoch > epoch {
			newest, epoch = w.live, w.epoch
		}
	}
	return newest
}
