package segment

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// Recovery blocks and changes its store. A worker therefore runs it in a scratch store, which has one log, is
// never started, and shares no mutable state with the shard.

// keptForReopening returns the part of startup's findings that the files in held/ lack, along with their names. It also
// keeps the generations, because a failed replacement can take those files away while the journal still has them.
func (s *Store) keptForReopening() *startup {
	r := s.replay
	kept := &startup{quarantined: r.quarantined, suspectAll: r.suspectAll, Journal: &replay.Journal{
		Partitions: make(map[core.PartitionID]*replay.Partition), Boot: r.Boot, Corruptions: r.Corruptions}}
	for _, id := range s.failedToOpen {
		p := r.Partitions[id.Partition]
		kept.Partitions[id.Partition] = &replay.Partition{Mark: p.Mark, Generations: p.Generations}
	}
	return kept
}

// newScratchStore returns a store for one attempt to open a log. Its last shutdown counts as unclean, because an
// earlier attempt may have left writes that are not synced.
func (s *Store) newScratchStore(id core.PartitionID, log *slog.Logger) *Store {
	options := s.options
	options.Parallel, options.BurstNanos = nil, 0
	scratch := newStore(&environment{dataDir: s.dataDir, shard: s.shard, options: options, log: log,
		ports:    Ports{FS: s.ports.FS, Slabs: core.HeapSlabs{}, Replicas: s.ports.Replicas},
		workerFS: s.workerFS, wall: s.wall, mono: s.mono, saltState: s.nextSalt()})
	scratch.journal = new(journal)

	kept := s.reopening
	p := kept.Partitions[id]
	var held []*quarantinedFile
	for _, f := range kept.quarantined[id] {
		held = append(held, &quarantinedFile{number: f.number, path: f.path})
	}
	scratch.replay = &startup{
		Journal: &replay.Journal{Boot: kept.Boot, Corruptions: kept.Corruptions,
			Partitions: map[core.PartitionID]*replay.Partition{id: {Mark: p.Mark, Generations: slices.Clone(p.Generations)}}},
		quarantined: map[core.PartitionID][]*quarantinedFile{id: held},
		source:      replay.Source{Location: s.dataDir.Journal(s.shard)},
		suspectAll:  kept.suspectAll,
		keepsHeld:   true,
	}
	return scratch
}

// recoverAlone opens the log of a scratch store and detaches it. It returns nil after setting q.Err.
func (s *Store) recoverAlone(q *LogRequest) *RecoveredLog {
	defer s.replay.source.Close()
	id := q.Identity.Partition
	if q.Err = s.findInterruptedReplacement(id); q.Err != nil {
		return nil
	}
	r := &RecoveredLog{recorded: q.Owner.(*recording), marked: s.replay.marked[id]}
	for _, f := range s.replay.quarantined[id] {
		r.held = append(r.held, f.path)
	}
	s.dataDir.TakeLoneSegment(q.Identity.dir()) // startup's listing may be out of date
	q.tries = openTriesMax - 1                  // the shard retries, after a pause
	list := []LogRequest{*q}
	s.openAll(list)
	if *q = list[0]; q.Err != nil {
		return nil
	}
	l := q.Log
	if l.chunks.len() > 0 {
		q.Err = fmt.Errorf("%s: cannot restore its saved journal data: %w", l.id, core.ErrDiskFull)
		return nil
	}
	if l.replica != nil {
		s.removeCopy(id)
		// The scratch store has no journal for the checkpoints that recovery has queued.
		l.opening, l.replica.queuedCheckpoints, l.replica.unsyncedCheckpoints = 0, 0, 0
	}
	r.detached = s.Detach(l)
	return r
}

// findInterruptedReplacement looks for a suspect marker. A replacement that has failed since startup may have
// left one, and moved some of the replica's files.
func (s *Store) findInterruptedReplacement(id core.PartitionID) error {
	marked, err := fileExists(s.ports.FS, suspectMarkerPath(id))
	if !marked {
		return err
	}
	s.replay.marked = map[core.PartitionID]bool{id: true}
	s.replay.quarantined[id] = slices.DeleteFunc(s.replay.quarantined[id], func(f *quarantinedFile) bool {
		exists, err := fileExists(s.ports.FS, f.path)
		return !exists && err == nil
	})
	return nil
}

func fileExists(files core.FS, name string) (bool, error) {
	f, err := files.OpenRead(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	f.Close()
	return true, nil
}

// addRecoveryStats adds a scratch store's counters. A failed attempt's findings would be counted again by the next.
func (s *Store) addRecoveryStats(scratch *Store, recovered bool) {
	from := &scratch.stats
	s.stats.Failures += from.Failures
	s.stats.SegmentWrites += from.SegmentWrites
	s.stats.SegmentBytes += from.SegmentBytes
	if recovered {
		s.stats.Corruptions += from.Corruptions
		s.stats.TailsTruncated += from.TailsTruncated
		s.sawCorruption = s.sawCorruption || scratch.sawCorruption
	}
}

// recording is the owner of a log in a scratch store. It keeps what recovery passes to it for the real owner.
type recording struct {
	ReplicaOwner // nil, because recovery calls only the methods below

	excerpt func([]byte, *format.FrameHeader, []byte) []byte
	state   []byte
	frames  unappliedFrames
}

// Restore keeps the state.
func (r *recording) Restore(state []byte) error {
	r.state = state
	return nil
}

// Excerpt appends the part of a frame that the real owner needs.
func (r *recording) Excerpt(b []byte, h *format.FrameHeader, payload []byte) []byte {
	return r.excerpt(b, h, payload)
}

// Replay keeps a frame.
func (r *recording) Replay(h *format.FrameHeader, excerpt []byte) { r.frames.pushExcerpt(*h, excerpt) }

// newMessages is a log handler that drops the messages that earlier attempts have logged.
type newMessages struct {
	slog.Handler
	earlier, seen map[string]bool
}

// Handle passes a new message on.
func (h *newMessages) Handle(ctx context.Context, r slog.Record) error {
	if h.earlier[r.Message] {
		return nil
	}
	h.seen[r.Message] = true
	return h.Handler.Handle(ctx, r)
}

// all returns the messages of this attempt and the earlier ones.
func (h *newMessages) all() map[string]bool {
	maps.Copy(h.seen, h.earlier)
	return h.seen
}
