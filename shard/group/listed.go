package group

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// checkListed keeps a worker from creating a queue group that the queue.groups settings of all its topics
// reject. In every other case the partitions decide, because only they know where a group has started.
func (c *Coordinator) checkListed(group string, topics []string, catalog Catalog) (err *proto.Error) {
	if c.ByName[group] != nil {
		return nil
	}
	for _, name := range topics {
		t := catalog.TopicByName(name)
		if t == nil || t.Config.Mirror || t.Config.Queue.MayStart(group) {
			return nil
		}
		if err == nil {
			err = port.UnlistedGroup(proto.CodeInvalidRequest, group, t)
		}
	}
	return err
}
