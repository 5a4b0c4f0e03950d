package intent

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// The stored state lists the open intents in log order:
//
//	version u8 (1) | flags u8 | in doubt until index u64 | index after the last gap u64
//	stable i64 | gap start i64 | committed end i64 | tracked end i64 | intents u32
//	each: ID | kind u8 | number i32 | first i64 | next i64 | committed end i64 | first checksum u32
//	with flagGaps: each intent's size i64 | gaps u16 | each: base i64 | next i64 | offsets i64
//	aborted ranges (see aborted.Table)
const (
	stateVersion      = 1
	stateHeaderBytes  = 54
	storedIntentBytes = core.IntentIDBytes + 33

	flagActive     = 1 // the log has had a transactional batch or a marker
	flagEvicted    = 2 // the partition has forgotten a transactional producer's sequence
	flagIncomplete = 4 // the state may lack the effect of lost entries, so the replica needs a repair
	flagGaps       = 8 // it needs core.LevelJobs
	flagsAll       = flagActive | flagEvicted | flagIncomplete | flagGaps
)

// AppendState appends the state, or nothing if no transaction has used the partition.
func (s *State) AppendState(b []byte) []byte {
	if !s.active && len(s.byID) == 0 && !s.mayHaveLostAll() {
		return b
	}
	var flags byte
	if s.active {
		flags |= flagActive
	}
	if s.evicted {
		flags |= flagEvicted
	}
	if s.host.MayLackEntries() {
		flags |= flagIncomplete
	}
	if s.active {
		flags |= flagGaps
	}
	be := binary.BigEndian
	b = be.AppendUint64(append(b, stateVersion, flags), uint64(s.doubtfulUntil))
	b = be.AppendUint64(b, uint64(s.afterGap))
	b = appendOffsets(b, s.stable, s.gapStart, s.tail.committedEnd, s.tail.trackedEnd)
	b = be.AppendUint32(b, uint32(len(s.byID)))
	for e := s.open.Front(); e != nil; e = e.Next() {
		in := e.Value.(*intent)
		b = be.AppendUint32(append(in.ID.Append(b), byte(in.Kind)), uint32(in.Number))
		b = be.AppendUint32(appendOffsets(b, in.first, in.next, in.committedEnd), in.firstCRC)
	}
	if flags&flagGaps != 0 {
		b = s.appendGaps(b)
	}
	return s.aborted.AppendState(b)
}

func (s *State) appendGaps(b []byte) []byte {
	for e := s.open.Front(); e != nil; e = e.Next() {
		b = appendOffsets(b, e.Value.(*intent).size)
	}
	b = binary.BigEndian.AppendUint16(b, uint16(len(s.gaps)))
	for _, g := range s.gaps {
		b = appendOffsets(b, g.base, g.next, g.offsets)
	}
	return b
}

// restoreGaps loads the output of appendGaps, and reports whether it is valid.
func (s *State) restoreGaps(d *core.Decoder) bool {
	for e := s.open.Front(); e != nil; e = e.Next() {
		e.Value.(*intent).size = readOffset(d)
	}
	if count := d.U16(); d.Require(count <= gapsMax) {
		s.gaps = make(gapList, count)
		for i := range s.gaps {
			s.gaps[i] = gap{base: readOffset(d), next: readOffset(d), offsets: readOffset(d)}
		}
	}
	return !d.Failed
}

// mayHaveLostAll reports whether the partition may look unused only because all of its transactional
// entries were lost. A cluster without transactions stores nothing.
func (s *State) mayHaveLostAll() bool {
	return s.host.MayLackEntries() && (s.incomplete || TransactionsTopic(s.Shard) != nil)
}

// Restore loads the output of AppendState.
func (s *State) Restore(state []byte) error {
	if len(state) < stateHeaderBytes || state[0] != stateVersion || state[1] > flagsAll {
		return fmt.Errorf("transaction state of %d bytes: unsupported format; this build reads version %d",
			len(state), stateVersion)
	}
	s.active, s.evicted = state[1]&flagActive != 0, state[1]&flagEvicted != 0
	s.incomplete = state[1]&flagIncomplete != 0
	d := &core.Decoder{Rest: state[2:]}
	s.doubtfulUntil, s.afterGap = core.Index(d.U64()), core.Index(d.U64())
	s.stable, s.gapStart = readOffset(d), readOffset(d)
	s.tail = logTail{committedEnd: readOffset(d), trackedEnd: readOffset(d)}
	count := d.U32()
	if uint64(count)*storedIntentBytes > uint64(len(d.Rest)) {
		return fmt.Errorf("transaction state of %d bytes is truncated", len(state))
	}
	for range count {
		in := new(intent)
		in.ID = core.ParseIntentID(d.Take(core.IntentIDBytes))
		in.Kind, in.Number = core.IntentKind(d.U8()), int32(d.U32())
		in.first, in.next, in.committedEnd = readOffset(d), readOffset(d), readOffset(d)
		in.firstCRC = d.U32()
		if in.Kind < core.IntentRun || in.Kind > core.IntentJobs || s.byID[in.ID] != nil ||
			in.Kind == core.IntentRun && (!s.active || s.currentRun(in.ID.Producer) != nil) {
			return fmt.Errorf("transaction state of %d bytes: an intent of producer %d is malformed",
				len(state), in.ID.Producer.ID)
		}
		s.add(in)
	}
	if state[1]&flagGaps != 0 && !s.restoreGaps(d) {
		return fmt.Errorf("transaction state of %d bytes: its offset gaps are malformed", len(state))
	}
	if s.active {
		s.Transactions = s
	}
	return s.aborted.Restore(d.Rest)
}

func appendOffsets(b []byte, offsets ...core.Offset) []byte {
	for _, offset := range offsets {
		b = binary.BigEndian.AppendUint64(b, uint64(offset))
	}
	return b
}

func readOffset(d *core.Decoder) core.Offset { return core.Offset(d.U64()) }
