package queue

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// This file implements the interfaces through which package archive sees a partition's groups.

// Archiver returns the partition's archiver, creating it if needed.
func (p *Partition) Archiver() *archive.Archiver {
	if p.archiver == nil {
		p.archiver = archive.New(&p.shard.archivers, p.Offsets, p, deadLetterProducer(p.ID, "", p.queueIdentity("")))
	}
	return p.archiver
}

// View implements archive.Host.
func (p *Partition) View() core.View { return p.shard.view() }

// GroupCount implements archive.Host.
func (p *Partition) GroupCount() int { return len(p.list) }

// GroupAt implements archive.Host.
func (p *Partition) GroupAt(i int) archive.Group { return archiveGroup{p.list[i]} }

// archiveGroup implements archive.Group. It is the size of a pointer, so converting it allocates nothing.
type archiveGroup struct{ q *queueGroup }

func (g archiveGroup) Name() string                { return g.q.name }
func (g archiveGroup) State() *archive.GroupState  { return &g.q.archived }
func (g archiveGroup) Spans() window.ArchiveSpans  { return g.q.spans() }
func (g archiveGroup) High() int64                 { return g.q.high() }
func (g archiveGroup) LevelCount() int             { return len(g.q.levels) }
func (g archiveGroup) LevelAt(i int) archive.Level { return archiveLevel{g.q.levels[i]} }
func (g archiveGroup) HasRoom(growth int) bool     { return g.q.hasRoom(growth) }

func (g archiveGroup) MayNeed(offset int64) bool {
	return g.q.partition.HasJob(g.q.name, offset) ||
		slices.ContainsFunc(g.q.levels, func(v *level) bool { return v.window.High() <= offset })
}

func (g archiveGroup) StoreAtomically(ops []window.Op, growth int, done func(*proto.Error)) {
	g.q.storeAtomically(ops, growth, done)
}

// archiveLevel implements archive.Level.
type archiveLevel struct{ v *level }

func (l archiveLevel) Number() uint8              { return l.v.number }
func (l archiveLevel) State() *archive.LevelState { return &l.v.dead }
func (l archiveLevel) Window() *window.Window     { return l.v.window }
func (l archiveLevel) Capacity() int              { return l.v.capacity() }
func (l archiveLevel) Discard(from, next int64)   { l.v.discard(from, next) }
