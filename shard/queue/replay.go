package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// NeedsReplayChecks reports whether a transaction's batch replays dead letters to a topic in which that can delete
// other messages.
func NeedsReplayChecks(c *core.TopicConfig, batch proto.Batch, replay mail.Replay) bool {
	return !replay.Force && (c.Cleanup.Compacts() || deletesJobsBySize(c)) && (replay.Marked || hasReplayHeaders(batch))
}

// hasReplayHeaders recognizes the replays of the SDKs. A dead letter also names a group, but it names its topic too.
func hasReplayHeaders(batch proto.Batch) (found bool) {
	if !batch.HasAttributes() {
		return false
	}
	for name := range proto.AllHeaders(batch.Records()) {
		switch string(name) {
		case proto.HeaderTopic:
			return false
		case proto.HeaderGroup:
			found = true
		}
	}
	return found
}

// ReplayKeysFrom returns the offset from which a replay's keys must be checked. The client's own check has missed
// the jobs of the groups that it may not see.
func (p *Partition) ReplayKeysFrom(replay mail.Replay) core.Offset {
	from := replay.KeysFrom
	for _, q := range p.list {
		if replay.Hides(q.name) {
			from = min(from, q.oldestJob())
		}
	}
	return from
}

// CheckReplayKeys reads the log to check a replayed batch. If done gets no error, it must append the batch before it
// returns, so that no producer comes first.
func (p *Partition) CheckReplayKeys(batch proto.Batch, replay mail.Replay, done func(*proto.Error)) {
	p.Archiver().CheckReplayKeys(batch, replay, p.ReplayKeysFrom(replay), done)
}
