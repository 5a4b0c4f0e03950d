package kafka

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// serve starts the oldest exchange. It either responds immediately or sets s.call to wait.
func (s *session) serve(x *exchange) {
	if x.raw {
		s.saslRaw(x)
		return
	}
	if s.reactor.tooLateFor(x.api, adminStartTime) {
		s.end("", nil)
		return
	}
	specOf(x.api).serve(s, x)
}

// decoded wraps a handler for a request that package kmsg decodes.
func decoded[M kmsg.Request](serve func(*session, M)) func(*session, *exchange) {
	return func(s *session, x *exchange) {
		if !s.canDecode(x) {
			return
		}
		m := kmsg.RequestForKey(int16(x.api))
		m.SetVersion(x.version)
		// The decoded request aliases its input, and a shard may keep it after the buffer is
		// reused.
		if err := m.ReadFrom(bytes.Clone(x.body)); err != nil {
			s.end("malformed request", nil)
			return
		}
		if s.reserve(x, max(costOf(m, len(x.body)), s.responseCost(m))) {
			serve(s, m.(M))
		}
	}
}

// distinct removes duplicate items, so that a small request cannot cause a huge response.
func distinct[T any](items []T, name func(T) string) []T {
	seen := make(map[string]bool)
	return slices.DeleteFunc(items, func(item T) bool {
		again := seen[name(item)]
		seen[name(item)] = true
		return again
	})
}

func itself(name string) string { return name }
