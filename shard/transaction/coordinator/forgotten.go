package coordinator

import "github.com/pulsemq/pulsemq/core"

// Flink uses a new transactional ID for each checkpoint, and repeats a checkpoint's commits whenever it
// restores that checkpoint. Such IDs are evicted early, so the coordinator keeps one bit for each.

// commitSetBytesMax is enough for about a week if a cluster gets ten new IDs a second.
const commitSetBytesMax = 48 << 10

// commitSet holds the forgotten producers whose last transaction committed in epoch 0. It is a bitmap
// over the newest counter values of their producer IDs.
type commitSet struct {
	first int64 // the counter value of the first bit, divided by 8
	bits  []byte
}

// add sets bits, the first of which is for the counter value 8*at. The set drops its oldest bits if
// it would get too large.
func (s *commitSet) add(at int64, bits []byte) {
	if len(s.bits) == 0 {
		s.first = at
	}
	end := max(s.first+int64(len(s.bits)), at+int64(len(bits)))
	first := max(min(s.first, at), end-commitSetBytesMax)
	if first < s.first {
		s.bits = append(make([]byte, s.first-first), s.bits...)
	} else {
		s.bits = s.bits[min(first-s.first, int64(len(s.bits))):]
	}
	s.first, s.bits = first, append(s.bits, make([]byte, end-first-int64(len(s.bits)))...)
	for i, b := range bits {
		if i := at + int64(i) - first; i >= 0 {
			s.bits[i] |= b
		}
	}
}

func (s *commitSet) has(p core.Producer) bool {
	counter := counterOf(p.ID)
	i := counter/8 - s.first
	return p.Epoch == 0 && i >= 0 && i < int64(len(s.bits)) && s.bits[i]&(1<<(counter%8)) != 0
}

// counterOf returns the counter value from which a producer ID was made.
func counterOf(id core.ProducerID) int64 {
	step := core.TransactionalProducer(0, 1) - core.TransactionalProducerMin
	return int64((id - core.TransactionalProducerMin) / step)
}

// rememberCommit logs the last outcome of an ID that is about to be forgotten, if a commitSet can hold it.
func (c *Coordinator) rememberCommit(id *identity) {
	if last := &id.last; last.ending == committed && last.of.Epoch == 0 && !id.forSDK() {
		counter := counterOf(last.of.ID)
		c.write(appendCommits(c.shard.scratch, counter/8, []byte{1 << (counter % 8)}))
	}
}
