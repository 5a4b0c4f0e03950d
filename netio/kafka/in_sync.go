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
		r.laggingUntil = r.Uptime() + laggingAgeMax // other sessions do not wait for it
		q := mail.Request{Kind: mail.RequestLagging, Partition: core.MetadataPartition}
		p := &plan{session: s, steps: []step{{q, func(a *mail.Response, e *proto.Error) {
			if e == nil {
				r.lagging = a.Body.(mail.Lagging)
			}
		}}}}
		p.next(func() { serve(s, m) })
	}
}
