package coordinator

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The batches of an explicit epoch don't say which transaction they belong to. A backup therefore watches
// the epoch while it reads the end offsets, to learn where the transactions begin that it must leave out.
// Watches are never stored. A backup that has lost one starts over.

const (
	// watchesPerEpochMax limits the backups that watch one epoch. Another one replaces the oldest.
	watchesPerEpochMax = 4
	// watchedMax limits the sum of a coordinator's watches and their partitions. Beyond it, all watches are
	// dropped, which also disposes of the abandoned ones.
	watchedMax = 16_384
	// watchWeight is how many partitions take as much memory as an empty watch.
	watchWeight = 8
)

type watch struct {
	token int64
	first map[core.PartitionID]core.Offset
}

type watches struct {
	byEpoch map[core.Producer][]watch // oldest first
	size    int
}

// watch starts or ends a watch. The result is empty if there is none.
func (c *Coordinator) watch(r *proto.ProducerWatch, view core.View) []proto.TransactionInfo {
	s, epoch := &c.watches, core.Producer{ID: core.ProducerID(r.ProducerID), Epoch: r.ProducerEpoch}
	ended := s.remove(epoch, r.Token)
	if r.Finish && ended != nil {
		partitions := make(map[core.PartitionID]proto.TransactionPartition, len(ended))
		for partition, first := range ended {
			partitions[partition] = proto.TransactionPartition{FirstOffset: int64(first)}
		}
		return []proto.TransactionInfo{{Partitions: nameAll(partitions, view)}}
	}
	id := c.byProducer[epoch.ID]
	if r.Finish || id == nil || id.producer != epoch {
		return nil
	}
	if s.add(epoch, r.Token); id.open != nil {
		for _, i := range id.open.intents {
			s.note(epoch, i.partition, i.first)
		}
	}
	return []proto.TransactionInfo{{}}
}

func (s *watches) add(epoch core.Producer, token int64) {
	if s.byEpoch == nil {
		s.byEpoch = make(map[core.Producer][]watch)
	}
	if all := s.byEpoch[epoch]; len(all) == watchesPerEpochMax {
		s.remove(epoch, all[0].token)
	}
	s.byEpoch[epoch] = append(s.byEpoch[epoch], watch{token, make(map[core.PartitionID]core.Offset)})
	s.grow(watchWeight)
}

// remove ends a watch and returns its offsets, or nil if it doesn't exist.
func (s *watches) remove(epoch core.Producer, token int64) map[core.PartitionID]core.Offset {
	all := s.byEpoch[epoch]
	i := slices.IndexFunc(all, func(w watch) bool { return w.token == token })
	if i < 0 {
		return nil
	}
	first := all[i].first
	if s.byEpoch[epoch] = slices.Delete(all, i, i+1); len(all) == 1 {
		delete(s.byEpoch, epoch)
	}
	s.size -= watchWeight + len(first)
	return first
}

// note tells an epoch's watches about an intent. The offset is -1 unless the intent is a run.
func (s *watches) note(epoch core.Producer, partition core.PartitionID, first core.Offset) {
	added := 0
	for _, w := range s.byEpoch[epoch] {
		switch earlier, known := w.first[partition]; {
		case first < 0:
		case known:
			w.first[partition] = min(earlier, first)
		default:
			w.first[partition] = first
			added++
		}
	}
	s.grow(added)
}

func (s *watches) grow(n int) {
	if s.size += n; s.size > watchedMax {
		*s = watches{}
	}
}
