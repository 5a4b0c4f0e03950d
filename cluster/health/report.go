package health

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
)

// A message starts with a kindSample or kindStatus item. The items use these fields of controller.Report:
//
//	kind        Epoch   Node      Partition          Index
//	kindSample
//	kindStatus  cause             the sender's time  the receiver's time, echoed
//	kindDelay   cause             load               delay
//	kindLink            the peer  load               delay
//
// The echo is the time in the receiver's last report, plus how long the sender has held it, or 0.
const (
	kindSample controller.ReportKind = 16 + iota
	kindStatus
	kindDelay
	kindLink
)

// IsReport reports whether a message is for Monitor.Receive.
func IsReport(body []byte) bool {
	return len(body) > 0 && (body[0] == byte(kindSample) || body[0] == byte(kindStatus))
}

// Sample holds the measurements of a shard or a node in one Period.
type Sample struct {
	Delays [causes]Measurement
	// Links has the wait for acks on the replication links that had traffic.
	Links map[core.NodeID]Measurement
}

// Encode returns a shard's message to its node's Monitor.
func (s *Sample) Encode() []byte {
	return s.append(controller.Report{Kind: kindSample}.Append(nil), slices.Sorted(maps.Keys(s.Links))...)
}

// append appends the delays, and the links to the given nodes.
func (s *Sample) append(b []byte, links ...core.NodeID) []byte {
	add := func(item controller.Report, m Measurement) {
		if m != (Measurement{}) {
			item.Partition, item.Index = core.PartitionID(m.Load), core.Index(m.Delay)
			b = item.Append(b)
		}
	}
	for cause, m := range s.Delays {
		add(controller.Report{Kind: kindDelay, Epoch: core.LeaderEpoch(cause)}, m)
	}
	for _, node := range links {
		add(controller.Report{Kind: kindLink, Node: node}, s.Links[node])
	}
	return b
}

// parseSample reads the items that append has written. It skips unknown kinds and causes.
func parseSample(items []controller.Report) Sample {
	s := Sample{Links: map[core.NodeID]Measurement{}}
	for _, item := range items {
		m := Measurement{Delay: time.Duration(min(uint64(item.Index), uint64(time.Hour))), Load: uint64(item.Partition)}
		switch {
		case item.Kind == kindDelay && uint32(item.Epoch) < uint32(causes):
			s.Delays[item.Epoch] = m
		case item.Kind == kindLink:
			s.Links[item.Node] = m
		}
	}
	return s
}
