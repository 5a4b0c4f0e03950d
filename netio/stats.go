package netio

import (
	"sync/atomic"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/proto"
)

// Stats holds one reactor's counters. Only its thread updates them; other threads see copies.
type Stats struct {
	Connections       int64  `metric:"pulsemq_connections Open client connections."`
	ConnectionsOpened uint64 `metric:"pulsemq_connections_opened_total Client connections accepted."`
	Producers         int64  `metric:"pulsemq_producers Open connections that have produced messages."`
	Consumers         int64  `metric:"pulsemq_consumers Open connections that have fetched or subscribed."`
	Subscriptions     int64  `metric:"pulsemq_subscriptions Open subscriptions."`

	BytesReceived      uint64 `metric:"pulsemq_network_bytes_received_total Bytes received from clients."`
	BytesSent          uint64 `metric:"pulsemq_network_bytes_sent_total Bytes sent to clients."`
	FramesReceived     uint64 `metric:"pulsemq_frames_received_total Frames received from clients."`
	FramesSent         uint64 `metric:"pulsemq_frames_sent_total Frames sent to clients."`
	BatchesReceived    uint64
	RecordsReceived    uint64
	SlabsRejected      uint64 `metric:"pulsemq_slabs_refused_total Batches rejected because no payload memory was free."`
	WritesFailed       uint64 `metric:"pulsemq_writes_failed_total Failed writes to client connections."`
	WindowBytesGranted int64  `metric:"pulsemq_window_bytes Total flow-control window granted to connections."`

	// BusyNanos is the time spent handling socket events and turns.
	BusyNanos int64

	Logins       uint64 `metric:"pulsemq_logins_total Successful authentications of client connections."`
	LoginsFailed uint64 `metric:"pulsemq_login_failures_total Failed authentications of client connections."`
	Denials      uint64 `metric:"pulsemq_denials_total Requests denied because of a missing permission."`
	Throttled    uint64 `metric:"pulsemq_quota_delays_total Times that a quota delayed an acknowledgment or a consumer, or rejected a batch."`

	// MissingTopics are the topics that clients keep asking for although they do not exist.
	MissingTopics []string
	// FailedReads are the clients that have not read a topic since they got an error for it.
	FailedReads []FailedRead
	// RejectedLogins are the clients whose credentials were rejected recently.
	RejectedLogins []RejectedLogin

	// Failures counts the errors sent, by code. Codes out of range count as INTERNAL.
	Failures [failureCodes]uint64

	// Latencies are measured from the arrival of a request's header to its response.
	Produce, Fetch, Other *hdrhistogram.Histogram
}

// failureCodes is greater than the highest error code.
const failureCodes = 160

// NewLatency returns a histogram of nanoseconds up to a minute, with two significant digits.
func NewLatency() *hdrhistogram.Histogram {
	return hdrhistogram.New(latencyMin, latencyMax, 2)
}

const (
	latencyMin = int64(1e3)
	latencyMax = int64(60e9)
)

// ingested counts a batch that was sent to its shard.
func (s *Stats) ingested(b proto.Batch) {
	s.RecordsReceived += uint64(b.Count())
	s.BatchesReceived++
}

// Fail counts an error that is sent.
func (s *Stats) Fail(code proto.Code) {
	if int(code) >= failureCodes {
		code = proto.CodeInternal
	}
	s.Failures[code]++
}

// RecordResponse is called when a request has been answered, and records its latency.
func (s *Stats) RecordResponse(command proto.Command, nanoseconds int64) {
	h := s.Other
	switch command {
	case proto.CommandHeartbeat:
		return // a heartbeat waits for a new assignment, so its latency is meaningless
	case proto.CommandProduce, proto.CommandMirror:
		h = s.Produce
	case proto.CommandFetch:
		h = s.Fetch
	}
	// Clamp the value to the histogram's range.
	_ = h.RecordValue(min(max(nanoseconds, latencyMin), latencyMax))
}

// statsSnapshots passes copies of Stats to other threads without a lock. A reader requests a copy,
// and the reactor stores it at the end of its next turn.
type statsSnapshots struct {
	requested atomic.Bool
	newest    atomic.Pointer[Stats]
}

// publish stores a copy, and ends the request for it.
func (p *statsSnapshots) publish(s *Stats) {
	copied := *s
	copied.Produce = hdrhistogram.Import(s.Produce.Export())
	copied.Fetch = hdrhistogram.Import(s.Fetch.Export())
	copied.Other = hdrhistogram.Import(s.Other.Export())
	p.newest.Store(&copied)
	p.requested.Store(false)
}
