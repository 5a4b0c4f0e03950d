package coordinator

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A frame lists changes, and a snapshot lists the changes that rebuild the state. Both have this
// format, with big-endian integers:
//
//	payload   version u8 (1) | entries to the end
//	entry     kind u8 | the ID's key i64 | body
//
//	1 name    timeout in nanoseconds i64 | length u16 | name | length u8 | client
//	2 status  counter i64 | producer | previous | explicit u8 | number i32 | ended u8 | used at i64 |
//	          last ending u8 | its producer | the producer that followed
//	3 begin   serial u32 | producer | started at i64
//	4 add     partition u64
//	5 intent  partition u64 | term u32 | index u64 | position u32 | kind u8 | first offset i64
//	6 decide  ending u8
//	7 finish  serial u32
//	8 forget
//	9 counter (only in a snapshot; the counter takes the place of the key)
//	10 frame   (first in each frame; the frame's number takes the place of the key)
//	11 history loss u8 (only in a snapshot; the last frame's number takes the place of the key)
//	12 retire  (retires all producers after a loss; the counter takes the place of the key)
//	13 commits length u16 | bytes of a commitSet, whose position takes the place of the key (core.LevelJobs)
//	14 holder  producer | previous | committed | reused u8 | holders to keep u16
//	           (a hash of the forgotten ID takes the place of the key; core.LevelJobs)
//
//	producer  ID i64 | epoch i16
const formatVersion = 1

type entryKind uint8

const (
	entryName entryKind = iota + 1
	entryStatus
	entryBegin
	entryAdd
	entryIntent
	entryDecide
	entryFinish
	entryForget
	entryCounter
	entryFrame
	entryHistory
	entryRetire
	entryCommits
	entryHolder
)

// The sizes of entries, and the fixed sizes of an ID and a transaction in a snapshot, which exclude
// their strings, partitions and intents.
const (
	entryHeaderBytes = 9
	addEntryBytes    = entryHeaderBytes + 8
	intentEntryBytes = entryHeaderBytes + 33
	identityBytes    = entryHeaderBytes + 11 + entryHeaderBytes + 63
	transactionBytes = entryHeaderBytes + 22 + entryHeaderBytes + 1

	clientBytesMax = 255
)

// This is a compile-time check that the largest state fits in a state file.
const _ = uint(core.StateOwnerBytesMax - core.TransactionsBytesMax - 1<<20)

var be = binary.BigEndian

func appendHeader(b []byte, kind entryKind, key int64) []byte {
	return be.AppendUint64(append(b, byte(kind)), uint64(key))
}

func appendProducer(b []byte, p core.Producer) []byte {
	return be.AppendUint16(be.AppendUint64(b, uint64(p.ID)), uint16(p.Epoch))
}

func appendName(b []byte, key int64, name, client string, timeout time.Duration) []byte {
	b = be.AppendUint64(appendHeader(b, entryName, key), uint64(timeout))
	b = append(be.AppendUint16(b, uint16(len(name))), name...)
	return append(append(b, byte(len(client))), client...)
}

func appendStatus(b []byte, key, counter int64, s *status) []byte {
	b = be.AppendUint64(appendHeader(b, entryStatus, key), uint64(counter))
	b = append(appendProducer(appendProducer(b, s.producer), s.previous), 0)
	if s.explicit {
		b[len(b)-1] = 1
	}
	b = append(be.AppendUint32(b, uint32(s.number)), s.ended)
	b = append(be.AppendUint64(b, uint64(s.usedAt)), byte(s.last.ending))
	return appendProducer(appendProducer(b, s.last.of), s.last.next)
}

func appendBegin(b []byte, key int64, serial uint32, p core.Producer, startedAt int64) []byte {
	b = be.AppendUint32(appendHeader(b, entryBegin, key), serial)
	return be.AppendUint64(appendProducer(b, p), uint64(startedAt))
}

func appendAdd(b []byte, key int64, partition core.PartitionID) []byte {
	return be.AppendUint64(appendHeader(b, entryAdd, key), uint64(partition))
}

func appendIntent(b []byte, key int64, i *intent) []byte {
	b = be.AppendUint64(appendHeader(b, entryIntent, key), uint64(i.partition))
	b = be.AppendUint64(be.AppendUint32(b, uint32(i.id.Term)), uint64(i.id.Index))
	return be.AppendUint64(append(be.AppendUint32(b, i.id.Position), byte(i.kind)), uint64(i.first))
}

func appendDecide(b []byte, key int64, how ending) []byte {
	return append(appendHeader(b, entryDecide, key), byte(how))
}

func appendFinish(b []byte, key int64, serial uint32) []byte {
	return be.AppendUint32(appendHeader(b, entryFinish, key), serial)
}

func appendCommits(b []byte, at int64, bits []byte) []byte {
	return append(be.AppendUint16(appendHeader(b, entryCommits, at), uint16(len(bits))), bits...)
}

func appendHolder(b []byte, r resumable, keep int) []byte {
	b = appendProducer(appendHeader(b, entryHolder, int64(r.name)), r.producer)
	b = append(appendProducer(appendProducer(b, r.previous), r.committed), 0)
	if r.reused {
		b[len(b)-1] = 1
	}
	return be.AppendUint16(b, uint16(keep))
}

// AppendState appends a snapshot.
func (s *state) AppendState(b []byte) []byte {
	if s.counter == 0 && s.history == (history{}) {
		return b
	}
	b = appendHeader(append(slices.Grow(b, 1+entryHeaderBytes+s.bytes), formatVersion), entryCounter, s.counter)
	b = s.history.append(b)
	if commits := &s.forgottenCommits; len(commits.bits) > 0 {
		b = appendCommits(b, commits.first, commits.bits)
	}
	for _, id := range s.sorted {
		b = appendName(b, id.key, id.name, id.client, id.timeout)
		b = appendStatus(b, id.key, s.counter, &id.status)
		for t := range id.transactions {
			b = appendBegin(b, id.key, t.serial, t.producer, t.startedAt)
			for _, partition := range slices.Sorted(maps.Keys(t.added)) {
				b = appendAdd(b, id.key, partition)
			}
			for i := range t.intents {
				b = appendIntent(b, id.key, &t.intents[i])
			}
			if t.ending != notEnded {
				b = appendDecide(b, id.key, t.ending)
			}
		}
	}
	for _, r := range s.resumables {
		b = appendHolder(b, r, resumableMax)
	}
	return b
}

// Restore loads the output of AppendState.
func (s *state) Restore(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	return s.Replay(nil, b)
}

// Replay applies a frame from the log.
func (s *state) Replay(_ *format.FrameHeader, payload []byte) error {
	if len(payload) == 0 || payload[0] != formatVersion {
		return fmt.Errorf("stored transactions (%d bytes) have an unsupported format; this build reads version %d",
			len(payload), formatVersion)
	}
	for r := (reader{core.Decoder{Rest: payload[1:]}}); len(r.Rest) > 0; {
		if err := s.apply(&r); err != nil {
			return fmt.Errorf("stored transactions: %w", err)
		}
	}
	return nil
}

var errMalformed = errors.New("an entry is truncated or has an invalid value")

// apply applies the next entry. Replay skips corrupt frames, so an entry may refer to an ID or a
// transaction that is missing. Such an entry is ignored, and its intents are aborted when their
// partitions ask about them.
func (s *state) apply(r *reader) error {
	kind, key := entryKind(r.U8()), r.i64()
	id := s.byKey[key]
	var open *transaction
	if id != nil {
		open = id.open
	}
	switch kind {
	case entryName:
		timeout, name, client := time.Duration(r.i64()), string(r.Take(int(r.U16()))), string(r.Take(int(r.U8())))
		if r.Require(key >= 0 && key < 1<<42 && (id == nil || id.name == name)) {
			s.applyName(key, name, client, timeout)
		}
	case entryStatus:
		counter := r.i64()
		to := status{producer: r.producer(), previous: r.producer(), explicit: r.U8() != 0,
			number: int32(r.U32()), ended: r.U8(), usedAt: r.i64(),
			last: outcome{ending: ending(r.U8()), of: r.producer(), next: r.producer()}}
		if r.Require(to.last.ending < endings) {
			if s.counter = max(s.counter, counter); id != nil {
				s.setStatus(id, to)
			}
		}
	case entryBegin:
		t := &transaction{id: id, serial: r.U32(), producer: r.producer(), startedAt: r.i64()}
		if !r.Failed && id != nil {
			if open != nil { // its decision was in a corrupt frame
				s.decide(id, abortedByLostHistory)
			}
			id.open, s.bytes = t, s.bytes+transactionBytes
		}
	case entryAdd:
		if partition := core.PartitionID(r.i64()); !r.Failed && open != nil {
			s.applyAdd(open, partition)
		}
	case entryIntent:
		i := intent{intentKey{core.PartitionID(r.i64()),
			core.IntentID{Term: core.Term(r.U32()), Index: core.Index(r.i64()), Position: r.U32()}},
			core.IntentKind(r.U8()), core.Offset(r.i64())}
		if !r.Failed && open != nil {
			i.id.Producer = open.producer
			open.intents, s.byIntent[i.intentKey] = append(open.intents, i), open
			s.bytes += intentEntryBytes
		}
	case entryDecide:
		if how := ending(r.U8()); r.Require(how != notEnded && how < endings) && open != nil {
			s.decide(id, how)
		}
	case entryFinish:
		if serial := r.U32(); !r.Failed && id != nil {
			s.applyFinish(id, serial)
		}
	case entryForget:
		if !r.Failed && id != nil {
			s.forget(id)
		}
	case entryCounter:
		s.counter = max(s.counter, key)
	case entryFrame:
		s.history.addFrame(key)
	case entryHistory:
		s.history = history{lastFrame: key, loss: loss(r.U8())}
		r.Require(s.history.loss <= lossCertain)
	case entryRetire:
		s.counter = max(s.counter, key)
		s.Restored(0)
	case entryCommits:
		if bits := r.Take(int(r.U16())); r.Require(key >= 0 && key < 1<<42 && len(bits) > 0) {
			s.forgottenCommits.add(key, bits)
		}
	case entryHolder:
		holder := resumable{uint64(key), r.producer(), r.producer(), r.producer(), r.U8() != 0}
		if keep := int(r.U16()); r.Require(keep <= resumableMax) {
			s.resumables.add(holder, keep)
		}
	default:
		return fmt.Errorf("this build cannot read entries of kind %d", kind)
	}
	if r.Failed {
		return errMalformed
	}
	return nil
}

func (s *state) applyName(key int64, name, client string, timeout time.Duration) {
	id := s.byKey[key]
	if id == nil {
		if old := s.byName[name]; old != nil { // its expiry was in a corrupt frame
			s.forget(old)
		}
		id = s.create(key, name)
	}
	s.bytes += len(client) - len(id.client)
	s.idMemory += len(client) - len(id.client)
	s.counter, id.client, id.timeout = max(s.counter, key+1), client, timeout
}

func (s *state) applyAdd(t *transaction, partition core.PartitionID) {
	if t.added == nil {
		t.added = make(map[core.PartitionID]struct{})
	}
	before := len(t.added)
	t.added[partition] = struct{}{}
	s.bytes += (len(t.added) - before) * addEntryBytes
}

func (s *state) applyFinish(id *identity, serial uint32) {
	if at := slices.IndexFunc(id.unfinished, func(t *transaction) bool { return t.serial == serial }); at >= 0 {
		s.finishedOffsets.add(id.unfinished[at])
		s.drop(id.unfinished[at])
		id.unfinished = slices.Delete(id.unfinished, at, at+1)
	}
}

// reader reads the fields of entries.
type reader struct{ core.Decoder }

func (r *reader) i64() int64 { return int64(r.U64()) }

func (r *reader) producer() core.Producer {
	return core.Producer{ID: core.ProducerID(r.i64()), Epoch: int16(r.U16())}
}
