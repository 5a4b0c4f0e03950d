package progress

import "github.com/pulsemq/pulsemq/shard/progress/offsetstate"

// LargestConsumerLag returns the number of stored messages that some consumer group has yet to commit.
func (cs *Log) LargestConsumerLag() (lag int64) {
	start, end := int64(cs.Replica.LogStartOffset()), int64(cs.HighWatermark())
	cs.Table.All(func(group string, s *offsetstate.State) {
		if s.Offset >= 0 && cs.Table.Window(group) == nil {
			lag = max(lag, end-max(s.Offset, start))
		}
	})
	return lag
}
