package shard

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
)

// A member's record starts with memberRecordVersion, in place of a command's version, and a kind.
// Its state starts with memberStateVersion, in place of a standalone broker's state version.
//
//	recordWrite: consensus.Write
//	recordStart: start u64
//	recordHistory: core.History, from core.LevelSafeguards on
//	recordRecovered: a state that replaces all earlier records, from core.LevelSafeguards on
//	state:       version u16 | start u64 | core.History, in memberStateHistory only | consensus.Kept
//
// A memberStateLost has only a version and a start. It says that the log before it is corrupt.
//
// A group snapshot holds the cluster ID (16 bytes), followed by a cluster.Metadata snapshot.
const (
	memberRecordVersion = 2
	recordWrite         = 1
	recordStart         = 2
	recordHistory       = 3
	recordRecovered     = 8

	memberStateVersion = 0x8001
	memberStateHistory = 0x8002
	memberStateLost    = 0x8008
	clusterIDBytes     = 16
)

// memberRecord is a metadata log record, with the action to take once it is durable.
type memberRecord struct {
	value    []byte
	write    *consensus.Write // nil for the member's own records
	told     bool             // the group waits for the write
	marked   core.Index
	history  *core.History // of a recordHistory
	queuedAt int64         // monotonic
	next     core.Offset
}

func isMemberRecord(value []byte) bool {
	return len(value) > 2 && value[0] == memberRecordVersion
}

func isMemberState(state []byte) bool {
	return len(state) >= 10 && slices.Contains(
		[]uint16{memberStateVersion, memberStateHistory, memberStateLost}, binary.BigEndian.Uint16(state))
}

var errMemberRecord = errors.New("a metadata record is malformed or was written by a newer release")

// replay applies a record during recovery.
func (m *member) replay(value []byte) error {
	switch body := value[2:]; {
	case value[1] == recordStart && len(body) == 8:
		m.start = binary.BigEndian.Uint64(body)
		return nil
	case value[1] == recordHistory:
		if rest, ok := m.restoreHistory(body); ok && len(rest) == 0 {
			return nil
		}
	case value[1] == recordRecovered && isMemberState(body):
		return m.restoreState(body)
	case value[1] == recordWrite:
		w, err := consensus.ParseWrite(body)
		if err == nil {
			err = m.kept.Take(w)
		}
		return err
	}
	return errMemberRecord
}

func (m *member) restoreState(state []byte) error {
	if m.lacksState = binary.BigEndian.Uint16(state) == memberStateLost; m.lacksState {
		return nil
	}
	m.start = binary.BigEndian.Uint64(state[2:])
	rest, ok := state[10:], true
	if binary.BigEndian.Uint16(state) == memberStateHistory {
		if rest, ok = m.restoreHistory(rest); !ok {
			return errMemberRecord
		}
	}
	w, err := consensus.ParseWrite(rest)
	if err == nil {
		err = m.kept.Take(w)
	}
	return err
}

// appendState appends a state that summarizes the whole log.
func (m *member) appendState(b []byte) []byte {
	if m.lacksState {
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(b, memberStateLost), 0)
	}
	kept := m.kept
	if m.group != nil {
		kept.Forget(m.snapshot())
	}
	if m.stored.Value == 0 {
		b = binary.BigEndian.AppendUint16(b, memberStateVersion)
		return kept.Append(binary.BigEndian.AppendUint64(b, m.start))
	}
	b = binary.BigEndian.AppendUint16(b, memberStateHistory)
	return kept.Append(m.history.Append(binary.BigEndian.AppendUint64(b, m.start)))
}

// snapshot returns the newest applied state.
func (m *member) snapshot() consensus.Snapshot {
	index, term := m.group.Position()
	return consensus.Snapshot{Index: index, Term: term, Members: m.group.Members(),
		State: m.Snapshot()}
}

// Write queues a write that the group needs to be durable.
func (m *member) Write(w *consensus.Write) { m.write(w, true) }

func (m *member) write(w *consensus.Write, told bool) {
	m.records.Push(&memberRecord{write: w, told: told,
		value: w.Append([]byte{memberRecordVersion, recordWrite})})
}

// keep processes the records that have become durable, and appends queued records to the log.
func (m *member) keep() {
	a := m.admin
	durable := a.replica.CommittedOffset(core.DurabilitySync)
	for m.written.Len() > 0 && (*m.written.Front()).next <= durable {
		r := m.written.Pop()
		switch {
		case r.told:
			m.group.Written(r.write)
		case r.marked > 0:
			m.marked = r.marked
		case r.history != nil:
			m.durable = r.history
			m.announceToken()
		case r.write == nil:
			m.began = true
		}
	}
	for m.records.Len() > 0 {
		r := *m.records.Front()
		next, err := a.append(r.value, true)
		if err != nil {
			return // the next tick retries
		}
		if r.write != nil {
			err := m.kept.Take(r.write)
			core.Assert(err == nil, "the metadata group writes its log without gaps")
		}
		r.next, r.value, r.queuedAt = next, nil, a.machine.Now
		m.written.Push(m.records.Pop())
	}
	if len(m.kept.Entries) > keptEntriesMax && m.group != nil {
		m.kept.Forget(m.snapshot())
	}
}

// mark durably records that all commands up to the newest are applied. Their partitions are created
// only after that.
func (m *member) mark() {
	a := m.admin
	if a.queued.Len() == 0 {
		return
	}
	newest := (*a.queued.At(a.queued.Len() - 1)).at
	if newest <= m.marking {
		return
	}
	m.marking = newest
	w := &consensus.Write{Promise: m.kept.Promise}
	for i := range m.records.Len() {
		if before := (*m.records.At(i)).write; before != nil {
			w.Promise = before.Promise
		}
	}
	w.Promise.Commit = max(w.Promise.Commit, newest)
	m.write(w, false)
	(*m.records.At(m.records.Len() - 1)).marked = newest
}
