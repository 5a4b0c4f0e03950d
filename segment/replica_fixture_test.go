package segment

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

const (
	replicaID core.PartitionID = 16
	fillerID  core.PartitionID = 17 // unreplicated; used to force journal recycling
)

// fixtureReplica is a store with a replicated log. Its state is a sum over the applied entries.
type fixtureReplica struct {
	*fixture
	repairs bool // copyFrom keeps the intact segments
	log     *Log
	filler  *storeFixtureOwner

	applied core.Index
	sum     uint64
	closed  func(frame []byte) // may be nil
	rolled  int
	hold    *core.Offset // nil for NoHold
	fixtureTiering
}

func newReplica(t fixtureT, change func(*storeFixtureOptions)) *fixtureReplica {
	r := &fixtureReplica{fixture: newFixture(t, change)}
	r.filler = r.serve(fillerID)[0]
	r.createLog()
	return r
}

func (r *fixtureReplica) logOptions() LogOptions {
	o := r.options.log
	o.Replicated = true
	return o
}

func (r *fixtureReplica) createLog() {
	r.applied, r.sum = 0, 0
	r.log = r.store.CreateLog(fixtureIdentity(replicaID), r.logOptions(), r)
}

// reopen opens the logs in a newly opened store, and then starts the store.
func (r *fixtureReplica) reopen() {
	r.t.Helper()
	var err error
	if r.log, err = r.store.OpenLog(fixtureIdentity(replicaID), r.logOptions(), r); err != nil {
		r.t.Fatal(err)
	}
	r.filler = r.open(fillerID)
	r.store.Start()
}

func (r *fixtureReplica) powerCut() {
	r.t.Helper()
	r.crash(1, dropAll)
	r.reopen()
}

func (r *fixtureReplica) restart() {
	r.t.Helper()
	r.stop()
	r.powerCut()
}

// recycle writes filler until the given number of journal files has been recycled.
func (r *fixtureReplica) recycle(files uint64) {
	r.t.Helper()
	batch, want := valueBatch(make([]byte, 60_000)), r.store.stats.JournalRecycles+files
	r.until("recycling", func() bool {
		_ = r.filler.tryAppendBatch(batch, 1, core.DurabilitySync) // retried if rejected
		r.filler.history = nil
		r.pass(20e6)
		return r.store.stats.JournalRecycles >= want
	})
}

// pass advances the clock without waiting for the disk.
func (r *fixtureReplica) pass(nanos int64) {
	r.clock.advance(nanos)
	r.store.Tick(r.clock.mono)
}

func (r *fixtureReplica) Advanced(*Log)                       {}
func (r *fixtureReplica) RolledBack(*Log, core.Offset, error) { r.rolled++ }

func (r *fixtureReplica) FrameClosed(_ core.Term, _ core.Index, frame []byte, _ *core.Slab) {
	if r.closed != nil {
		r.closed(frame)
	}
}

func (r *fixtureReplica) Snapshot(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(r.applied)), r.sum)
	return r.appendManifest(b)
}

func (r *fixtureReplica) RetentionHold() core.Offset {
	if r.hold == nil {
		return NoHold
	}
	return *r.hold
}

func (r *fixtureReplica) JobHold() core.Offset { return r.RetentionHold() }

func (r *fixtureReplica) Restore(state []byte) error {
	if r.applied, r.sum = 0, 0; state != nil {
		r.applied = core.Index(binary.BigEndian.Uint64(state))
		r.sum = binary.BigEndian.Uint64(state[8:])
		state = state[16:]
	}
	return r.loadManifest(state)
}

func (r *fixtureReplica) Excerpt(b []byte, h *format.FrameHeader, payload []byte) []byte {
	if b = binary.BigEndian.AppendUint32(b, proto.CRC(payload)); h.Kind == format.FrameManifest {
		b = append(b, payload...)
	}
	return b
}

func (r *fixtureReplica) Replay(h *format.FrameHeader, excerpt []byte) {
	if h.Index <= r.applied {
		r.t.Fatalf("entry %d is applied behind entry %d", h.Index, r.applied)
	}
	r.applied, r.sum = h.Index, sumWith(r.sum, h.Term, binary.BigEndian.Uint32(excerpt))
	if h.Kind == format.FrameManifest {
		if err := r.loadManifest(excerpt[4:]); err != nil {
			r.t.Fatal(err)
		}
	}
}

func sumWith(sum uint64, term core.Term, crc uint32) uint64 {
	return sum*31 + uint64(term)<<32 + uint64(crc)
}

func (r *fixtureReplica) promise(epoch core.Term) {
	r.t.Helper()
	kept := false
	r.store.Promise(r.log, Promise{Epoch: epoch, Leader: 1}, func(Promise) { kept = true })
	r.until("the promise", func() bool { return kept })
}

func (r *fixtureReplica) lead(epoch core.Term) {
	r.t.Helper()
	r.promise(epoch)
	if _, err := r.store.OpenEpoch(r.log, epoch, []byte{1}); err != nil {
		r.t.Fatal(err)
	}
	r.settle()
}

func (r *fixtureReplica) tryAppendBatch(b proto.Batch) error {
	return (&storeFixtureOwner{fixture: r.fixture, log: r.log}).tryAppendBatch(b, int(b.Count()),
		r.options.log.Durability)
}

func (r *fixtureReplica) tryAppend(size int) error {
	return r.tryAppendBatch(valueBatch(make([]byte, size)))
}

// write appends entries of one record each, and waits for the disk.
func (r *fixtureReplica) write(entries, size int) {
	r.t.Helper()
	for range entries {
		if err := r.tryAppend(size); err != nil {
			r.t.Fatal(err)
		}
		r.settle()
	}
}

func (r *fixtureReplica) commitAll() { r.store.Commit(r.log, r.log.LastIndex()) }

type fixtureEntry struct {
	format.FrameHeader
	payload []byte
}

func (r *fixtureReplica) parse(frames []byte) (entries []fixtureEntry) {
	for len(frames) > 0 {
		h, payload, err := format.ParseFrame(frames)
		if err != nil {
			r.t.Fatal(err)
		}
		h.Generation = 0
		entries = append(entries, fixtureEntry{h, slices.Clone(payload)})
		frames = frames[format.FrameHeaderBytes+len(payload):]
	}
	return entries
}

func (r *fixtureReplica) readFrames(from core.Index, bytesMax int) (entries []fixtureEntry, err error) {
	r.t.Helper()
	done := false
	r.store.ReadFrames(r.log, from, bytesMax, func(frames []byte, slab *core.Slab, e error) {
		if done, err = true, e; err == nil {
			if entries = r.parse(frames); len(entries) > 1 && len(frames) > bytesMax {
				r.t.Fatalf("%d entries of %d bytes, at most %d", len(entries), len(frames),
					bytesMax)
			}
			slab.Release()
		}
	})
	if done {
		r.t.Fatal("a read is told from within")
	}
	r.until("the read", func() bool { return done })
	return entries, err
}

// catchUp appends the leader's entries after this log's end.
func (r *fixtureReplica) catchUp(leader *fixtureReplica) {
	r.t.Helper()
	for r.log.LastIndex() < leader.log.LastIndex() {
		entries, err := leader.readFrames(r.log.LastIndex()+1, 100<<10)
		for i := 0; i < len(entries) && err == nil; i++ {
			err = r.store.AppendReplicated(r.log, &entries[i].FrameHeader, entries[i].payload)
		}
		if err != nil {
			r.t.Fatal(err)
		}
		r.settle()
	}
}

// readPiece returns a piece of a copy as it would arrive from the network. It waits for corruption to be confirmed.
func (r *fixtureReplica) readPiece(from core.Index, bytesMax int) (p *transfer.Piece, err error) {
	r.t.Helper()
	p, err = r.tryPiece(from, bytesMax)
	for i := 0; err != nil && r.log.awaitConfirmation(0, r.log.end) != nil && i < 25; i++ {
		r.pass(1e9)
		r.settle()
		p, err = r.tryPiece(from, bytesMax)
	}
	return p, err
}

func (r *fixtureReplica) tryPiece(from core.Index, bytesMax int) (p *transfer.Piece, err error) {
	r.t.Helper()
	r.store.ReadPiece(r.log, from, bytesMax, nil, func(read *transfer.Piece, e error) {
		if err = e; e == nil {
			if p, e = transfer.ParsePiece(read.Append(nil)); e != nil {
				r.t.Fatal(e)
			}
		}
	})
	r.until("the piece", func() bool { return p != nil || err != nil })
	return p, err
}
