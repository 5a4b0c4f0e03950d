package queue

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// checkListed keeps a worker from starting a group that is not in the topic's queue.groups. A group that has
// an offset counts as started. A mirror starts the groups that its source has.
func (p *Partition) checkListed(group string) *proto.Error {
	known, _ := p.Offsets.Table.Get(group)
	if c := &p.Topic.Config; c.Queue.MayStart(group) || c.Mirror || known.Offset >= 0 || p.Offsets.Table.Window(group) != nil {
		return nil
	}
	code := proto.CodeInvalidRequest
	if p.Number > 0 { // the worker must retry, because a groupStarter may be about to start the group here
		code = proto.CodeUnknownGroup
	}
	return port.UnlistedGroup(code, group, p.Topic)
}
