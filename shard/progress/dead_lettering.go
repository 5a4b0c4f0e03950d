package progress

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// ErrDeadLettering rejects the reset or deletion of a queue group, which would forget the jobs that are on
// their way to the dead-letter topic.
var ErrDeadLettering = &proto.Error{Code: proto.CodePartitionUnavailable,
	Text: "some of the group's failed jobs have not reached the dead-letter topic yet: try again; if that topic is unavailable, fix it or unset dead.letter.topic"}

// deadLettering reports whether a group has jobs that are being dead-lettered, or will have once the
// entries in flight are stored.
func (cs *Log) deadLettering(group string) bool {
	windows := cs.Table.Windows(group)
	if len(windows) == 0 {
		return false
	}
	return slices.ContainsFunc(windows, func(w *window.Window) bool { return w.DeadLettering() > 0 }) ||
		cs.writing(func(w *Write) bool {
			return w.Entry.Group == group &&
				slices.ContainsFunc(w.Ops, func(op window.Op) bool { return op.Kind == window.MarkDeadLettering })
		})
}
