package coordinator

import (
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file handles a log that has lost frames to corruption. A lost frame may have registered an
// intent, decided a transaction or fenced a producer. So the coordinator answers no request until a
// healthy replica has taken over, or until it has fenced all its producers.

const (
	// handoverCheckInterval is how often a coordinator checks whether to keep waiting for a handover.
	handoverCheckInterval = int64(time.Second)
	// countersPerLoss is how far the counter skips, because lost frames may have allocated producer IDs.
	countersPerLoss = 1 << 24
)

var errIncomplete = errors.New("its log is corrupt, so it is waiting for another replica to take over")

// history numbers the coordinator's frames. The numbers show whether corruption destroyed one of them,
// or only entries that change no state, such as the one that opens a leader epoch.
type history struct {
	lastFrame int64
	loss      loss
}

// loss says whether one of the coordinator's frames was lost. The numbers are stored.
type loss uint8

const (
	lossNone     loss = iota
	lossPossible      // replay has skipped entries since the last frame
	lossCertain
)

func (h *history) addFrame(number int64) {
	switch {
	case number > h.lastFrame+1:
		h.loss = lossCertain
	case h.loss == lossPossible:
		h.loss = lossNone
	}
	h.lastFrame = number
}

// append appends the history's entry in a snapshot, or nothing if the log has no frames.
func (h history) append(b []byte) []byte {
	if h == (history{}) {
		return b
	}
	return append(appendHeader(b, entryHistory, h.lastFrame), byte(h.loss))
}

// ReplayGap records that one of the coordinator's frames may be lost.
func (s *state) ReplayGap(*format.FrameHeader) { s.history.loss = max(s.history.loss, lossPossible) }

// Recovered reports whether the recovered state is incomplete.
func (s *state) Recovered(tailLost bool) bool {
	if tailLost {
		s.ReplayGap(nil)
	}
	return s.Incomplete()
}

// Incomplete reports whether the state may lack the effect of a lost frame.
func (s *state) Incomplete() bool { return s.history.loss != lossNone }

// handover is an incomplete coordinator's wait for an intact replica to take over.
type handover struct {
	coordinator *Coordinator // nil unless it has begun to wait
	deadline    int64        // monotonic
	timer       port.Timer
}

// awaitHandover reports whether an intact replica may still take over. If so, it makes the partition
// unavailable, and calls Start again later.
func (c *Coordinator) awaitHandover() bool {
	m, p, h := c.shard, c.partition, &c.handover
	if h.coordinator == nil {
		h.coordinator, h.deadline = c, m.Now+int64(port.HandoverWaitMax)
	}
	if p.Unavailable == nil && m.Now < h.deadline && p.HasHealthyReplica() {
		p.Unavailable = errIncomplete
		m.Wheel.Arm(&h.timer, h, m.Now+handoverCheckInterval)
	}
	return p.Unavailable != nil
}

// Expire tries again to start the coordinator.
func (h *handover) Expire() {
	h.coordinator.partition.Unavailable = nil
	h.coordinator.Start()
}

// retireIfIncomplete aborts the open transactions and retires all producers if the state is incomplete,
// and reports whether it did. It logs this change, so it happens once and on every replica.
func (c *Coordinator) retireIfIncomplete() bool {
	if !c.Incomplete() {
		return false
	}
	m := c.shard
	m.ReportTransactionLoss()
	m.Ports.Log.Error("a transaction coordinator lost part of its log and has fenced its producers; recent transactions may be partly committed",
		"topic", c.partition.Topic.Name, "partition", int(c.partition.Number))
	c.write(appendHeader(m.scratch, entryRetire, c.counter+countersPerLoss))
	return true
}
