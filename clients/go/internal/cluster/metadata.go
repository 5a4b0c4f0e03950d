package cluster

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// lookup is an in-flight metadata request for one topic, shared by any number of callers.
type lookup struct {
	done  chan struct{}
	topic *Topic
	err   error
}

// Topic returns a topic's metadata, fetching it if it is not cached. Stale metadata is returned and
// refreshed in the background.
func (c *Cluster) Topic(ctx context.Context, name string) (*Topic, error) {
	if t := c.Cached(name); t != nil {
		return t, nil
	}
	return c.Refresh(ctx, name)
}

// Cached returns a topic's cached metadata, or nil. Stale metadata is refreshed in the background.
func (c *Cluster) Cached(name string) *Topic {
	c.mu.Lock()
	t := c.topics[name]
	c.mu.Unlock()
	if t != nil && time.Since(t.Fetched) > c.metadataAge {
		c.lookup(name)
	}
	return t
}

// Refresh fetches a topic's metadata. Concurrent callers share one request. It retries until it
// gets a response, which may be an error, or ctx is done.
func (c *Cluster) Refresh(ctx context.Context, name string) (*Topic, error) {
	l := c.lookup(name)
	if l == nil {
		return nil, conn.ErrClosed
	}
	select {
	case <-l.done:
		return l.topic, l.err
	case <-ctx.Done():
		// The connection error is more useful than the timeout.
		if err := c.unreachable(); err != nil {
			return nil, gaveUp(ctx.Err(), err)
		}
		return nil, ctx.Err()
	}
}

// Expect refreshes a topic until it has the partition count that a broker reported. A response may
// lack the new partitions if its request was already in flight or the broker is lagging.
func (c *Cluster) Expect(ctx context.Context, name string, partitions uint32) error {
	for failures := 1; ; failures++ {
		t, err := c.Refresh(ctx, name)
		if err != nil || len(t.Partitions) >= int(partitions) {
			return err
		}
		if failures > 1 { // the first request may have been in flight already
			if err := sleep(ctx, c.backoff.After(failures-1)); err != nil {
				return err
			}
		}
	}
}

// RefreshLater refreshes a topic in the background. Watchers are notified of the result.
func (c *Cluster) RefreshLater(name string) { c.lookup(name) }

// Refreshed is like RefreshLater, and returns a channel that is closed when the refresh has ended.
func (c *Cluster) Refreshed(name string) <-chan struct{} {
	if l := c.lookup(name); l != nil {
		return l.done
	}
	return c.ctx.Done()
}

// unreachable returns why no broker is reachable, or nil if one is connected or none has failed.
func (c *Cluster) unreachable() error {
	var failures []error
	for _, l := range c.candidates() {
		l.mu.Lock()
		live, err := l.currentLocked(), l.lastErr
		l.mu.Unlock()
		if live != nil {
			return nil
		}
		if err != nil {
			failures = append(failures, err)
		}
	}
	return allFailed(failures)
}

// lookup joins or starts a metadata request for a topic. It returns nil after Close.
func (c *Cluster) lookup(name string) *lookup {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.lookups[name]; l != nil {
		return l
	}
	if c.closed {
		return nil
	}
	l := &lookup{done: make(chan struct{})}
	c.lookups[name] = l
	c.goroutines.Go(func() {
		l.topic, l.err = c.fetch(c.ctx, name)
		c.mu.Lock()
		delete(c.lookups, name)
		c.mu.Unlock()
		close(l.done)
	})
	return l
}

// fetch asks brokers until one answers.
func (c *Cluster) fetch(ctx context.Context, name string) (*Topic, error) {
	for failures := 1; ; failures++ {
		t, err := c.ask(ctx, name)
		if ctx.Err() != nil {
			return nil, conn.ErrClosed
		}
		// Stop only on a non-retriable error from a broker. Waiters have their own deadlines.
		var code proto.Code
		if err == nil || errors.Is(err, conn.ErrClosed) ||
			errors.As(err, &code) && !code.Retriable() {
			return t, err
		}
		if sleep(ctx, c.backoff.After(failures)) != nil {
			return nil, conn.ErrClosed
		}
	}
}

func (c *Cluster) ask(ctx context.Context, name string) (*Topic, error) {
	live, err := c.Any(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.options.RequestTimeout)
	defer cancel()
	response, err := conn.Call[proto.MetadataResponse](ctx, live,
		&proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: []string{name}})
	if err != nil {
		return nil, err
	}
	c.Learn(response)
	if len(response.Topics) != 1 {
		return nil, proto.CodeInternal.Errorf("invalid metadata response: asked for topic %q, got %d topics",
			name, len(response.Topics))
	}
	resp := &response.Topics[0]
	if err := resp.Error.Err(); err != nil {
		return nil, err
	}
	if t := c.Cached(name); t != nil {
		return t, nil
	}
	return nil, proto.CodeInternal.Errorf("invalid metadata response: asked for topic %q, got topic %q of cluster %q",
		name, resp.Name, response.ClusterID)
}

// Learn applies a METADATA response, unless it is older than the cached metadata.
func (c *Cluster) Learn(m *proto.MetadataResponse) {
	now := time.Now()
	c.mu.Lock()
	var news []*Topic
	moved := false
	if c.id == "" || c.id == m.ClusterID {
		if m.MetadataEpoch >= c.epoch {
			c.epoch = m.MetadataEpoch
			clear(c.brokers)
			for _, b := range m.Brokers {
				c.brokers[b.NodeID] = b
			}
			c.startWatchesLocked()
		}
		for i := range m.Topics {
			t := &m.Topics[i]
			old := c.topics[t.Name]
			switch {
			case old != nil && m.MetadataEpoch < old.Epoch || t.Name == "":
			case t.Error.Code == proto.CodeUnknownTopic:
				delete(c.topics, t.Name)
			case !t.Error.Failed():
				fresh := newTopic(t, m.MetadataEpoch, now)
				if old != nil && old.ID == fresh.ID {
					moved = c.mergeLeadersLocked(fresh, old) || moved
				}
				c.topics[t.Name], c.readAt = fresh, min(c.readAt, m.MetadataEpoch)
				news = append(news, fresh)
			}
		}
	}
	if moved {
		c.announceMoveLocked()
	}
	watchers := slices.Collect(maps.Values(c.watchers))
	c.mu.Unlock()
	for _, t := range news {
		for _, w := range watchers {
			w(t)
		}
	}
}

// mergeLeadersLocked preserves leaders learned from error responses that are newer than the metadata.
// It reports whether a leader changed.
func (c *Cluster) mergeLeadersLocked(t, old *Topic) (moved bool) {
	for i := range min(len(t.Partitions), len(old.Partitions)) {
		if old.Partitions[i].LeaderEpoch > t.Partitions[i].LeaderEpoch {
			t.Partitions[i] = old.Partitions[i]
		}
		if t.Partitions[i].Leader != old.Partitions[i].Leader {
			moved = true
			c.hurryLocked(t.Partitions[i].Leader)
		}
	}
	return moved
}

// LearnLeader applies the leader hint in an error response and reports whether it was new.
func (c *Cluster) LearnLeader(topic string, id [16]byte, partition uint32,
	hint *proto.LeaderHint) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.topics[topic]
	if t == nil || t.ID != id || int(partition) >= len(t.Partitions) {
		return false
	}
	if hint == nil || hint.NodeID == 0 || t.Partitions[partition].LeaderEpoch >= hint.LeaderEpoch {
		return false
	}
	if host, port, err := net.SplitHostPort(hint.Address); err == nil {
		if n, err := strconv.ParseUint(port, 10, 16); err == nil {
			c.brokers[hint.NodeID] = proto.MetadataBroker{NodeID: hint.NodeID, Host: host,
				Port: uint16(n)}
		}
	}
	if _, known := c.brokers[hint.NodeID]; !known {
		return false
	}
	c.startWatchesLocked()
	c.topics[topic] = t.withLeader(partition, hint.NodeID, hint.LeaderEpoch)
	c.hurryLocked(hint.NodeID)
	c.announceMoveLocked()
	return true
}

// Watch calls f with each topic update, on the goroutine that applies it. f must not block. The
// returned function stops the watch.
func (c *Cluster) Watch(f func(*Topic)) (stop func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := c.watchID
	c.watchID++
	c.watchers[id] = f
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.watchers, id)
	}
}

// ID is the cluster's id; empty before the first connection.
func (c *Cluster) ID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id
}
