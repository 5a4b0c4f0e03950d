package kafka

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// laggingAgeMax is how long a reactor caches the list of lagging replicas.
const laggingAgeMax = int64(time.Second)

// knownToLag reports whether the cache is still valid and lists the replica. Fetch requests don't
// refresh the cache, so it can be minutes old.
func (r *reactor) knownToLag(partition core.PartitionID, node core.NodeID) bool {
	return r.Uptime() < r.laggingUntil && slices.Contains(r.lagging[partition], node)
}

// withLagging wraps a handler whose response lists in-sync replicas, refreshing the cache first.
func withLagging[M kmsg.Request](serve func(*session, M)) func(*session, M) {
	return func(s *session, m M) {
		r := s.reactor
		if len(r.View().Brokers()) <= 1 || r.Uptime() < r.laggingUntil {
			serve(s, m)
			return
		}
		r.laggingUntil = r.Uptime() + laggingAgeMax
		r.laggingRefresh.end()
		r.laggingRefresh.until = r.Uptime() + laggingWaitMax
		q := mail.Request{Kind: mail.RequestLagging, Partition: core.MetadataPartition}
		p := &plan{session: s, steps: []step{{q, func(a *mail.Response, e *proto.Error) {
			if r.laggingRefresh.end(); e == nil {
				r.lagging = a.Body.(mail.Lagging)
			}
		}}}}
		p.next(func() { serve(s, m) })
	}
}

// laggingWaitMax limits the wait for another session's refresh, because that session may end first.
const laggingWaitMax = int64(100 * time.Millisecond)

// laggingRefresh is a refresh of the cache that is in flight.
type laggingRefresh struct {
	until   int64
	waiting []*session // to resume at its end
}

func (l *laggingRefresh) end() {
	for _, s := range l.waiting {
		if !s.ended {
			s.conn.AwaitTurn()
		}
	}
	*l = laggingRefresh{}
}
