package archive

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// MoveAllButOne ends a move of a group's dead jobs as if its batch had lacked one. It returns how many dead jobs
// stay in the window.
func (a *Archiver) MoveAllButOne(q Group) int {
	v := q.LevelAt(0)
	t := &moveTask{Archiver: a, group: q, level: v, jobs: v.Window().ListRequeueable(0, v.Window().High(), recordsMax)}
	a.tasks = append(a.tasks, task{done: func(*proto.Error) {}})
	a.shared.running++
	t.commit(window.ArchiveSpan{To: int64(len(t.jobs) - 1)})
	return v.Window().Requeueable()
}
