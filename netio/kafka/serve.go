package kafka

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// serve begins the oldest exchange. It is answered at once, or s.call waits for shards.
func (s *session) serve(x *exchange) {
	if x.bare {
		s.saslBare(x)
		return
	}
	servedOf(x.api).serve(s, x)
}

// decoded serves a request that package kmsg reads.
func decoded[M kmsg.Request](serve func(*session, M)) func(*session, *exchange) {
	return func(s *session, x *exchange) {
		m := kmsg.RequestForKey(int16(x.api))
		m.SetVersion(x.version)
		// The request points into its bytes, and a shard may have it for longer than they are lent.
		if err := m.ReadFrom(bytes.Clone(x.body)); err != nil {
			s.end("malformed request", nil)
			return
		}
		if s.reserve(x, costOf(m, len(x.body))) {
			serve(s, m.(M))
		}
	}
}

// distinct drops what a request names again, so that a small one cannot ask for a huge answer.
func distinct[T any](items []T, name func(T) string) []T {
	seen := make(map[string]bool)
	return slices.DeleteFunc(items, func(item T) bool {
		again := seen[name(item)]
		seen[name(item)] = true
		return again
	})
}

func itself(name string) string { return name }
