package kafka

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A Produce or Fetch response names the new leader of a partition that has moved, so that the client
// can retry there without refreshing its metadata first (KIP-951). Clients trust a hint, so none is
// given for a node that seems to be down.

// The first versions that have both the hint and the leader's address.
const (
	produceHintVersion = 10
	fetchHintVersion   = 16
)

// leaderHint is a partition's leader. The zero value is no hint.
type leaderHint struct{ node, epoch int32 }

// hintOf returns the leader that an error names.
func hintOf(e *proto.Error) leaderHint {
	if e.Code != proto.CodeNotLeader || e.Leader == nil || e.Leader.LeaderEpoch < 0 {
		return leaderHint{}
	}
	return leaderHint{int32(e.Leader.NodeID), e.Leader.LeaderEpoch}
}

// hintWriter writes the hints of one response, and then the addresses of the nodes in them.
type hintWriter struct {
	session   *session
	enabled   bool                          // the response's version has hints
	brokers   []kmsg.MetadataResponseBroker // looked up at the first hint
	endpoints []kmsg.MetadataResponseBroker
}

// partitionTags ends a partition. tag is the number of its CurrentLeader field.
func (h *hintWriter) partitionTags(w *writer, tag byte, hint leaderHint) {
	if !h.enabled || hint.node == 0 || !h.addEndpoint(hint.node) {
		w.tags()
		return
	}
	const hintBytes = 4 + 4 + 1
	w.b = append(w.b, 1, tag, hintBytes)
	w.i32(hint.node)
	w.i32(hint.epoch)
	w.tags()
}

// addEndpoint adds a node to the response's addresses, and reports whether clients can be sent
// there.
func (h *hintWriter) addEndpoint(node int32) bool {
	is := func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == node }
	if slices.ContainsFunc(h.endpoints, is) {
		return true
	}
	if h.brokers == nil && !h.session.reactor.Stale() {
		h.brokers = h.session.brokers()
	}
	i := slices.IndexFunc(h.brokers, is)
	if i >= 0 {
		h.endpoints = append(h.endpoints, h.brokers[i])
	}
	return i >= 0
}

// responseTags ends the response with its NodeEndpoints field.
func (h *hintWriter) responseTags(w *writer) {
	if len(h.endpoints) == 0 {
		w.tags()
		return
	}
	field := writer{flexible: true}
	field.length(len(h.endpoints))
	for _, b := range h.endpoints {
		field.i32(b.NodeID)
		field.text(b.Host)
		field.i32(b.Port)
		if b.Rack == nil {
			field.null()
		} else {
			field.text(*b.Rack)
		}
		field.tags()
	}
	w.b = append(binary.AppendUvarint(append(w.b, 1, 0), uint64(len(field.b))), field.b...)
}

// fetchHint returns the leader to name with a partition's error, if it is newer than the one that
// the client knows. A follower that rejects a fetch gives no hint, so the client refreshes its
// metadata and returns to the leader.
func fetchHint(p *fetchPart, e *proto.Error) leaderHint {
	hint := hintOf(e)
	if e.Code == proto.CodeFencedLeaderEpoch {
		hint = leaderHint{int32(p.partition.Leader), int32(p.partition.LeaderEpoch)}
		if e.Leader != nil { // the shard may be ahead of the reactor's metadata
			hint = leaderHint{int32(e.Leader.NodeID), e.Leader.LeaderEpoch}
		}
	}
	if hint.epoch <= p.epoch || p.follower && core.LeaderEpoch(hint.epoch) <= p.partition.LeaderEpoch {
		return leaderHint{}
	}
	return hint
}
