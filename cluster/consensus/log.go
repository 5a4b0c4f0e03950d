package consensus

import (
	"github.com/pulsemq/pulsemq/core"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// logBytesMin is how much of the applied log stays in memory for slightly lagging members. When the
// log reaches twice this size, the oldest entries are dropped. A member that needs dropped entries
// gets a snapshot.
const logBytesMin = 1 << 20

// log is an in-memory copy of the durable tail of the metadata log. Commands are small and rare, so
// the disk is never read after startup.
//
// Invariant: entries[i] has the index before.Index + 1 + i.
type log struct {
	group   *Group
	before  position // of the entry before the first one
	entries []*raftpb.Entry
	bytes   int
}

type position struct {
	Index core.Index
	Term  core.Term
}

func (l *log) last() core.Index { return l.before.Index + core.Index(len(l.entries)) }

func (l *log) reset(before position) { *l = log{group: l.group, before: before} }

// store adds entries to the log. They replace all existing entries at or after their first index.
func (l *log) store(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		return
	}
	first := core.Index(entries[0].GetIndex())
	core.Assert(first > l.before.Index && first <= l.last()+1, "the metadata log has no gaps")
	stored := l.entries[:first-l.before.Index-1]
	for _, e := range l.entries[len(stored):] {
		l.bytes -= len(e.Data)
	}
	for _, e := range entries {
		l.bytes += len(e.Data)
	}
	l.entries = replaceFrom(l.entries, len(stored), entries)
}

// replaceFrom returns the first n entries, followed by the added ones. It never overwrites an entry,
// because raft may still hold slices of them. Only a truncation forces a copy: a copy for every write
// would make the replay of a log take quadratic time.
func replaceFrom[E any](entries []E, n int, added []E) []E {
	if n < len(entries) {
		entries = entries[:n:n]
	}
	return append(entries, added...)
}

// compact drops applied entries that only lagging members would need.
func (l *log) compact(applied core.Index) {
	if l.bytes <= 2*logBytesMin {
		return
	}
	n := 0
	for ; n < len(l.entries) && l.bytes > logBytesMin && l.before.Index < applied; n++ {
		l.bytes -= len(l.entries[n].Data)
		l.before = position{core.Index(l.entries[n].GetIndex()), core.Term(l.entries[n].GetTerm())}
	}
	l.entries = append([]*raftpb.Entry(nil), l.entries[n:]...)
}

// storage implements raft.Storage. raft tolerates only the errors that it defines.
type storage struct {
	*log
	hard *raftpb.HardState
	conf *raftpb.ConfState
}

func (s *storage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return s.hard, s.conf, nil
}

func (s *storage) FirstIndex() (uint64, error) { return uint64(s.before.Index) + 1, nil }
func (s *storage) LastIndex() (uint64, error)  { return uint64(s.last()), nil }

func (s *storage) Term(index uint64) (uint64, error) {
	switch at := core.Index(index); {
	case at < s.before.Index:
		return 0, raft.ErrCompacted
	case at == s.before.Index:
		return uint64(s.before.Term), nil
	case at > s.last():
		return 0, raft.ErrUnavailable
	default:
		return s.entries[at-s.before.Index-1].GetTerm(), nil
	}
}

func (s *storage) Entries(from, to, bytesMax uint64) ([]*raftpb.Entry, error) {
	switch {
	case core.Index(from) <= s.before.Index:
		return nil, raft.ErrCompacted
	case core.Index(to) > s.last()+1:
		return nil, raft.ErrUnavailable
	}
	run := s.entries[core.Index(from)-s.before.Index-1 : core.Index(to)-s.before.Index-1]
	bytes := uint64(0)
	for i, e := range run {
		if bytes += uint64(len(e.Data)) + entryHeadBytes; i > 0 && bytes > bytesMax {
			run = run[:i]
			break
		}
	}
	return run[:len(run):len(run)], nil
}

// entryHeadBytes is an entry's approximate overhead in a message.
const entryHeadBytes = 16

func (s *storage) Snapshot() (*raftpb.Snapshot, error) {
	g := s.group
	if g.applied.Index == 0 {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{Data: g.machine.Snapshot(), Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(g.applied.Index)), Term: new(uint64(g.applied.Term)),
		ConfState: g.members.state(),
	}}, nil
}
