package client

import "github.com/pulsemq/pulsemq/proto"

// SkippedToStart reports whether a response only moves a native consumer past records that retention has
// deleted, and returns the new position. That is allowed only before the consumer has read a record.
func (h *History) SkippedToStart(batches []byte, at int64, lastEpoch int32, logStart int64) (next int64, ok bool) {
	b := proto.Batch(batches)
	return logStart, h.Topic.Expires && lastEpoch < 0 && at < logStart && len(b) == proto.BatchHeaderBytes &&
		b.LeaderEpoch() == -1 && b.BaseOffset() == at && b.NextOffset() == logStart
}

// AfterExpired returns a Kafka consumer's position after the records before a batch that retention has deleted.
func (h *History) AfterExpired(at int64, b proto.Batch, logStart int64) int64 {
	if !h.Topic.Expires {
		return at
	}
	if IsControl(b) {
		return max(at, min(logStart, b.NextOffset()))
	}
	return max(at, min(logStart, b.BaseOffset()))
}
