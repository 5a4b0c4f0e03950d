package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

// localGuard is a single broker's version of cluster.Guard, for changes of topics. It lets a client read a
// setting and write it back without undoing another client's change. It isn't stored, because no request
// outlasts a restart.
//
// Each slot has the metadata epoch of the last change of a topic whose ID ends in the slot's index. A collision
// only makes a client retry.
type localGuard [256]uint64

// admit returns an error if a change is based on an epoch before its topic's last change. Otherwise, it records
// that the change takes effect at the given epoch.
func (g *localGuard) admit(c *change, epoch uint64) *proto.Error {
	command, isAlter := c.command.(*cluster.TopicAlter)
	request, isRequest := c.request.Body.(*proto.AlterTopicRequest)
	if !isAlter || !isRequest {
		return nil
	}
	slot := &g[command.Topic[len(command.Topic)-1]]
	last := min(*slot, epoch-1) // that change may have failed before it got its epoch
	if seen := request.MetadataEpoch; seen != 0 && seen < last {
		err := proto.CodeStaleEpoch.Errorf(
			"the change is based on metadata epoch %d, but another change took effect at epoch %d; nothing was changed, so check the current state and try again",
			seen, last)
		err.Limit = last
		return err
	}
	*slot = epoch
	return nil
}
