package offsetstate

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// Kind is the type of an entry. Numbers are never reused.
type Kind uint8

const (
	// Commit moves the committed offset forward, for the owner.
	Commit Kind = 1
	// Own raises the owner epoch, which fences commits from earlier owners.
	Own Kind = 2
	// Seek sets the committed offset under a new epoch, and may move it backward.
	Seek Kind = 3
	// Delete drops the group.
	Delete Kind = 4
	// Queue holds a change to a queue group's window. Package window defines its body.
	Queue Kind = 5
	// staged wraps a Commit, Seek, Queue or Mark entry that is part of a transaction. An Entry has the
	// wrapped kind instead. It needs core.LevelTransactions.
	staged Kind = 6
	// Mark changes the states of dead letters. It belongs to no group, and needs core.LevelJobs.
	Mark Kind = 7
	// PartitionCount raises Table.PartitionCount to its Offset. It belongs to no group, and needs core.LevelIntegrity.
	PartitionCount Kind = 8
)

const (
	frameVersion = 1
	commitBytes  = 8 + 8 + 4 + 8
	stagedBytes  = 8 + 2 + 4 + 1
)

// Entry is one change.
type Entry struct {
	Kind      Kind
	Group     string
	Epoch     int64 // the owner epoch
	Offset    int64 // of the next record to read
	LastEpoch int32 // leader epoch of the last record read; -1 unknown
	Time      int64 // wall clock, milliseconds since the Unix epoch
	Metadata  string
	Queue     []byte // the body of a Queue entry; aliases the payload after Parse
	// Marks are the new states of a Mark entry. Its Offset is the log start, below which states are dropped.
	Marks deadletter.Marks

	// Intent is zero unless the entry is staged in a transaction.
	Intent core.IntentID
	// Number is the transaction's number within its epoch for a Kafka client's offset, or else -1.
	Number int32
	// RetryEpoch is the epoch of the last retry that a staged seek also stands for. It is not stored.
	RetryEpoch int64
}

// Staged reports whether the entry takes effect only if its transaction commits.
func (e *Entry) Staged() bool { return e.Intent.Producer.ID != 0 }

// AppendHeader begins a payload; entries follow.
func AppendHeader(b []byte) []byte { return append(b, frameVersion) }

// Append appends the entry to a payload.
func (e *Entry) Append(b []byte) []byte {
	kind, size := e.Kind, e.bodyBytes()
	if e.Staged() {
		kind, size = staged, size+stagedBytes
	}
	b = binary.AppendUvarint(append(b, byte(kind)), uint64(len(e.Group)))
	b = binary.AppendUvarint(append(b, e.Group...), uint64(size))
	if kind == staged {
		b = binary.BigEndian.AppendUint64(b, uint64(e.Intent.Producer.ID))
		b = binary.BigEndian.AppendUint16(b, uint16(e.Intent.Producer.Epoch))
		b = append(binary.BigEndian.AppendUint32(b, uint32(e.Number)), byte(e.Kind))
	}
	switch e.Kind {
	case Commit, Seek:
		b = binary.BigEndian.AppendUint64(b, uint64(e.Epoch))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Offset))
		b = binary.BigEndian.AppendUint32(b, uint32(e.LastEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Time))
		return append(b, e.Metadata...)
	case Own:
		return binary.BigEndian.AppendUint64(b, uint64(e.Epoch))
	case PartitionCount:
		return binary.BigEndian.AppendUint64(b, uint64(e.Offset))
	case Queue:
		return append(b, e.Queue...)
	case Mark:
		return e.appendMarks(b)
	}
	return b
}

func (e *Entry) bodyBytes() int {
	switch e.Kind {
	case Commit, Seek:
		return commitBytes + len(e.Metadata)
	case Own, PartitionCount:
		return 8
	case Queue:
		return len(e.Queue)
	case Mark:
		return 8 + markBytes*len(e.Marks)
	}
	return 0
}

// Parse calls each for every entry of a payload, in order. The entry is valid only during the call.
// Parse reuses the names of the table's groups, so that replaying their frames allocates nothing.
// It sets the position of a staged entry's intent, and the caller sets the term and the index.
func (t *Table) Parse(payload []byte, each func(*Entry) error) error {
	if len(payload) == 0 || payload[0] != frameVersion {
		return fmt.Errorf("stored offsets (%d bytes) have an unsupported format; this build reads version %d",
			len(payload), frameVersion)
	}
	for rest, position := payload[1:], uint32(0); len(rest) > 0; position++ {
		var err error
		e := &t.entry
		if rest, err = t.parseEntry(e, rest); err != nil {
			return fmt.Errorf("stored offsets (%d bytes): %w", len(payload), err)
		}
		if e.Staged() {
			e.Intent.Position = position
		}
		if err := each(e); err != nil {
			return err
		}
	}
	t.entry = Entry{} // it refers to the payload
	return nil
}

// parseEntry decodes the first entry of b, which is not empty, and returns the bytes after it.
func (t *Table) parseEntry(e *Entry, b []byte) (rest []byte, err error) {
	*e = Entry{Kind: Kind(b[0]), LastEpoch: -1}
	group, rest, ok := cut(b[1:])
	if !ok {
		return nil, errors.New("an entry is truncated")
	}
	body, rest, ok := cut(rest)
	if !ok {
		return nil, errors.New("an entry's body is truncated")
	}
	if p := t.byGroup[string(group)]; p != nil {
		e.Group = p.group
	} else {
		e.Group = string(group)
	}
	if e.Kind == staged && len(body) >= stagedBytes {
		e.Intent.Producer = core.Producer{ID: core.ProducerID(binary.BigEndian.Uint64(body)),
			Epoch: int16(binary.BigEndian.Uint16(body[8:]))}
		e.Number = int32(binary.BigEndian.Uint32(body[10:]))
		e.Kind, body = Kind(body[14]), body[stagedBytes:]
		if !e.Staged() || e.Kind != Commit && e.Kind != Seek && e.Kind != Mark && (e.Kind != Queue || !holdsJobs(body)) {
			return nil, fmt.Errorf("this build cannot read a staged entry of kind %d", e.Kind)
		}
	}
	switch {
	case (e.Kind == Commit || e.Kind == Seek) && len(body) >= commitBytes:
		e.Epoch = int64(binary.BigEndian.Uint64(body))
		e.Offset = int64(binary.BigEndian.Uint64(body[8:]))
		e.LastEpoch = int32(binary.BigEndian.Uint32(body[16:]))
		e.Time = int64(binary.BigEndian.Uint64(body[20:]))
		e.Metadata = string(body[commitBytes:])
	case e.Kind == Own && len(body) == 8:
		e.Epoch = int64(binary.BigEndian.Uint64(body))
	case e.Kind == PartitionCount && len(body) == 8 && e.Group == "":
		e.Offset = int64(binary.BigEndian.Uint64(body))
	case e.Kind == Delete && len(body) == 0:
	case e.Kind == Queue:
		e.Queue = body
	case e.Kind == Mark && e.parseMarks(body):
	default:
		return nil, fmt.Errorf("this build cannot read an entry of kind %d with a body of %d bytes",
			e.Kind, len(body))
	}
	return rest, nil
}

// cut reads a length-prefixed byte string.
func cut(b []byte) (head, rest []byte, ok bool) {
	n, width := binary.Uvarint(b)
	if width <= 0 || n > uint64(len(b)-width) {
		return nil, nil, false
	}
	return b[width : width+int(n)], b[width+int(n):], true
}
