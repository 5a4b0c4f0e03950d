package cursor

import (
	"encoding/binary"
	"fmt"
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
)

const (
	frameVersion = 1
	commitBytes  = 8 + 8 + 4 + 8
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
}

// AppendHeader begins a payload; entries follow.
func AppendHeader(b []byte) []byte { return append(b, frameVersion) }

// Append appends the entry to a payload.
func (e *Entry) Append(b []byte) []byte {
	b = append(b, byte(e.Kind))
	b = binary.AppendUvarint(b, uint64(len(e.Group)))
	b = append(b, e.Group...)
	switch e.Kind {
	case Commit, Seek:
		b = binary.AppendUvarint(b, uint64(commitBytes+len(e.Metadata)))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Epoch))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Offset))
		b = binary.BigEndian.AppendUint32(b, uint32(e.LastEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Time))
		return append(b, e.Metadata...)
	case Own:
		b = binary.AppendUvarint(b, 8)
		return binary.BigEndian.AppendUint64(b, uint64(e.Epoch))
	case Queue:
		b = binary.AppendUvarint(b, uint64(len(e.Queue)))
		return append(b, e.Queue...)
	}
	return binary.AppendUvarint(b, 0)
}

// Parse calls each for every entry of a payload, in order. The entry is valid only during the call.
// Parse reuses the names of the table's groups, so that replaying their frames allocates nothing.
func (t *Table) Parse(payload []byte, each func(*Entry) error) error {
	if len(payload) == 0 || payload[0] != frameVersion {
		return fmt.Errorf("stored offsets (%d bytes) have an unsupported format; this build reads version %d",
			len(payload), frameVersion)
	}
	for rest := payload[1:]; len(rest) > 0; {
		e := &t.entry
		*e = Entry{Kind: Kind(rest[0]), LastEpoch: -1}
		group, after, ok := cut(rest[1:])
		if !ok {
			return fmt.Errorf("stored offsets (%d bytes): an entry is truncated", len(payload))
		}
		body, after, ok := cut(after)
		if !ok {
			return fmt.Errorf("stored offsets (%d bytes): an entry's body is truncated",
				len(payload))
		}
		rest = after
		if p := t.byGroup[string(group)]; p != nil {
			e.Group = p.group
		} else {
			e.Group = string(group)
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
		case e.Kind == Delete && len(body) == 0:
		case e.Kind == Queue:
			e.Queue = body
		default:
			return fmt.Errorf("stored offsets (%d bytes): this build cannot read an entry of kind %d with a body of %d bytes",
				len(payload), e.Kind, len(body))
		}
		if err := each(e); err != nil {
			return err
		}
	}
	t.entry = Entry{} // it refers to the payload
	return nil
}

// cut reads a length-prefixed byte string.
func cut(b []byte) (head, rest []byte, ok bool) {
	n, width := binary.Uvarint(b)
	if width <= 0 || n > uint64(len(b)-width) {
		return nil, nil, false
	}
	return b[width : width+int(n)], b[width+int(n):], true
}
