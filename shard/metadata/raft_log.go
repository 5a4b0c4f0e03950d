package metadata

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
)

// A Raft record starts with raftRecordVersion, in place of a command's version, and a kind.
// The Raft state starts with raftStateVersion, in place of a standalone broker's state version.
//
//	recordWrite: consensus.Write
//	recordStart: start u64
//	recordHistory: core.History, from core.LevelSafeguards on
//	recordRecovered: a state that replaces all earlier records, from core.LevelSafeguards on
//	state:       version u16 | start u64 | core.History, in raftStateHistory only | consensus.Stored
//
// A raftStateLost has only a version and a start. It says that the log before it is corrupt.
//
// A group snapshot holds the cluster ID (16 bytes), followed by a cluster.Metadata snapshot.
const (
	raftRecordVersion = 2
	recordWrite       = 1
	recordStart       = 2
	recordHistory     = 3
	recordRecovered   = 8

	raftStateVersion = 0x8001
	raftStateHistory = 0x8002
	raftStateLost    = 0x8008
	clusterIDBytes   = 16
)

// raftRecord is a metadata log record, with the action to take once it is durable.
type raftRecord struct {
	value        []byte
	write        *consensus.Write // nil for the node's own records
	notifyGroup  bool             // the group waits for the write
	appliedIndex core.Index
	history      *core.History // of a recordHistory
	queuedAt     int64         // monotonic
	next         core.Offset
}

func isRaftRecord(value []byte) bool {
	return len(value) > 2 && value[0] == raftRecordVersion
}

func isRaftState(state []byte) bool {
	return len(state) >= 10 && slices.Contains(
		[]uint16{raftStateVersion, raftStateHistory, raftStateLost}, binary.BigEndian.Uint16(state))
}

var errMalformedRecord = errors.New("a metadata record is malformed or was written by a newer release")

// replay applies a record during recovery.
func (rn *raftNode) replay(value []byte) error {
	switch body := value[2:]; {
	case value[1] == recordStart && len(body) == 8:
		rn.startCount = binary.BigEndian.Uint64(body)
		return nil
	case value[1] == recordHistory:
		if rest, ok := rn.restoreHistory(body); ok && len(rest) == 0 {
			return nil
		}
	case value[1] == recordRecovered && isRaftState(body):
		return rn.restoreState(body)
	case value[1] == recordWrite:
		w, err := consensus.ParseWrite(body)
		if err == nil {
			err = rn.persisted.Apply(w)
		}
		return err
	}
	return errMalformedRecord
}

func (rn *raftNode) restoreState(state []byte) error {
	if rn.stateLost = binary.BigEndian.Uint16(state) == raftStateLost; rn.stateLost {
		return nil
	}
	rn.startCount = binary.BigEndian.Uint64(state[2:])
	rest, ok := state[10:], true
	if binary.BigEndian.Uint16(state) == raftStateHistory {
		if rest, ok = rn.restoreHistory(rest); !ok {
			return errMalformedRecord
		}
	}
	w, err := consensus.ParseWrite(rest)
	if err == nil {
		err = rn.persisted.Apply(w)
	}
	return err
}

// appendState appends a state that summarizes the whole log.
func (rn *raftNode) appendState(b []byte) []byte {
	if rn.stateLost {
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(b, raftStateLost), 0)
	}
	kept := rn.persisted
	if rn.group != nil {
		kept.Compact(rn.snapshot())
	}
	if rn.queuedToken.Value == 0 {
		b = binary.BigEndian.AppendUint16(b, raftStateVersion)
		return kept.Append(binary.BigEndian.AppendUint64(b, rn.startCount))
	}
	b = binary.BigEndian.AppendUint16(b, raftStateHistory)
	return kept.Append(rn.history.Append(binary.BigEndian.AppendUint64(b, rn.startCount)))
}

// snapshot returns the newest applied state.
func (rn *raftNode) snapshot() consensus.Snapshot {
	index, term := rn.group.Position()
	return consensus.Snapshot{Index: index, Term: term, Members: rn.group.Members(),
		State: rn.Snapshot()}
}

// Write queues a write that the group needs to be durable.
func (rn *raftNode) Write(w *consensus.Write) { rn.write(w, true) }

func (rn *raftNode) write(w *consensus.Write, notifyGroup bool) {
	rn.unwritten.Push(&raftRecord{write: w, notifyGroup: notifyGroup,
		value: w.Append([]byte{raftRecordVersion, recordWrite})})
}

// flushLog processes the records that have become durable, and appends queued records to the log.
func (rn *raftNode) flushLog() {
	s := rn.service
	durable := s.replica.CommittedOffset(core.DurabilitySync)
	for rn.unsynced.Len() > 0 && (*rn.unsynced.Front()).next <= durable {
		r := rn.unsynced.Pop()
		switch {
		case r.notifyGroup:
			rn.group.Written(r.write)
		case r.appliedIndex > 0:
			rn.appliedIndex = r.appliedIndex
		case r.history != nil:
			rn.durableHistory = r.history
			rn.announceToken()
		case r.write == nil:
			rn.startDurable = true
		}
	}
	for rn.unwritten.Len() > 0 {
		r := *rn.unwritten.Front()
		next, err := s.append(r.value, true)
		if err != nil {
			return // the next tick retries
		}
		if r.write != nil {
			err := rn.persisted.Apply(r.write)
			core.Assert(err == nil, "the metadata group writes its log without gaps")
		}
		r.next, r.value, r.queuedAt = next, nil, rn.shard.Now
		rn.unsynced.Push(rn.unwritten.Pop())
	}
	if len(rn.persisted.Entries) > retainedEntriesMax && rn.group != nil {
		rn.persisted.Compact(rn.snapshot())
	}
}

// recordApplied durably records that all commands up to the newest are applied. Their partitions
// are created only after that.
func (rn *raftNode) recordApplied() {
	s := rn.service
	if s.queued.Len() == 0 {
		return
	}
	newest := (*s.queued.At(s.queued.Len() - 1)).index
	if newest <= rn.appliedIndexQueued {
		return
	}
	rn.appliedIndexQueued = newest
	w := &consensus.Write{HardState: rn.persisted.HardState}
	for i := range rn.unwritten.Len() {
		if before := (*rn.unwritten.At(i)).write; before != nil {
			w.HardState = before.HardState
		}
	}
	w.HardState.Commit = max(w.HardState.Commit, newest)
	rn.write(w, false)
	(*rn.unwritten.At(rn.unwritten.Len() - 1)).appliedIndex = newest
}

// rolledBack ends the process, because data that this node has promised to keep is lost. The next
// startup recovers what is left.
func (rn *raftNode) rolledBack(_ core.Offset, err error) {
	rn.service.host.Fail(fmt.Errorf("cannot write the metadata: %w", err))
}
