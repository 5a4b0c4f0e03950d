package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

// localGuard is a single broker's version of cluster.Guard. It lets a client read the state and change it without
// undoing another client's change. It records every admin request, but checks only changes of topics.
// It isn't stored, because no request outlasts a restart. A collision only makes a client retry.
type localGuard struct {
	slots [256]uint64 // the metadata epoch of the last change of each slot's subjects
}

// check returns an error if a request is based on an epoch before the last change of one of its subjects. newest is
// the epoch of the last change that was proposed.
func (g *localGuard) check(request any, subjects *cluster.Guard, newest uint64) *proto.Error {
	if _, altersTopic := request.(*proto.AlterTopicRequest); !altersTopic {
		return nil
	}
	var last uint64
	for _, slot := range subjects.Slots {
		last = max(last, min(g.slots[slot], newest)) // that change may have failed before it got its epoch
	}
	if seen := subjects.Seen; seen != 0 && seen < last {
		err := proto.CodeStaleEpoch.Errorf(
			"the change is based on metadata epoch %d, but another change took effect at epoch %d; nothing was changed, so check the current state and try again",
			seen, last)
		err.Limit = last
		return err
	}
	return nil
}

// record notes that a request takes effect at an epoch. subjects may be nil.
func (g *localGuard) record(subjects *cluster.Guard, epoch uint64) {
	if subjects == nil {
		return
	}
	for _, slot := range subjects.Slots {
		g.slots[slot] = epoch
	}
}
