package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
)

var (
	_ segment.RetentionHolder = (*partition)(nil)
	_ segment.RetentionHolder = (*localReplica)(nil)
)

// RetentionHold returns the offset of the oldest job that a queue group has not finished. It
// depends only on stored state, so it is the same after a restart.
func (p *partition) RetentionHold() core.Offset {
	switch {
	case !p.Topic.Config.KeepsUnfinished():
		return segment.NoHold
	case p.replayErr != nil: // the groups' progress is unknown
		return 0
	case p.cursors == nil:
		return segment.NoHold
	}
	return core.Offset(p.cursors.Table.OldestUnfinished())
}

// RetentionHold uses the committed state, which every future leader starts from.
func (r *localReplica) RetentionHold() core.Offset { return r.applied.RetentionHold() }
