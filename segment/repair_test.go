package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/segment/format"
)

// A bit flip in the header of a synced journal group, or of one of its frames, loses nothing,
// because the checksum identifies the bad byte. A flip in a payload corrupts only that frame.
func TestJournalHeaderFlipsLoseNothing(t *testing.T) {
	r := newFixture(t, nil)
	owners := r.serve(16, 17)
	for range 2 {
		owners[0].append(1, 100)
		owners[1].append(2, 200)
		r.settle()
	}
	at := r.store.journal.position
	owners[0].append(1, 500)
	owners[1].append(1, 100)
	r.settle()
	middle := r.store.journal.position
	owners[0].append(1, 50) // the last group of the journal
	r.settle()
	name := r.store.journal.current.path
	base := r.fs.Kill(0)
	raw := (&fixture{t: t, fs: base}).readAll(name)
	second := int64(0) // header of the second frame of the group
	for position := at + format.GroupHeaderBytes; ; {
		h, _, err := format.ParseFrame(raw[position:])
		if err != nil {
			t.Fatal(err)
		}
		if h.Partition == 17 {
			second = position
			break
		}
		position += format.FrameHeaderBytes + int64(h.Bytes)
	}
	for _, header := range []struct {
		name string
		at   int64
	}{{"group", at}, {"first frame", at + format.GroupHeaderBytes}, {"second frame", second},
		{"last group", middle}, {"its frame", middle + format.GroupHeaderBytes}} {
		for bit := int64(0); bit < format.FrameHeaderBytes*8; bit += 11 {
			// The stride covers every bit position within a byte.
			c := *r
			c.ops = nil
			c.fs = base.Kill(0)
			position := header.at + bit/8
			c.patch(name, position, []byte{raw[position] ^ 1<<(bit%8)})
			c.start()
			if c.store.stats.JournalCorruptions != 1 {
				t.Fatalf("%s, bit %d: %d damages are counted", header.name, bit,
					c.store.stats.JournalCorruptions)
			}
			for i, o := range c.reopen(16, 17) {
				if end := o.log.EndOffset(); end != owners[i].log.EndOffset() ||
					len(o.log.CorruptRanges()) > 0 {
					t.Fatalf("%s, bit %d: partition %d ends at %d of %d, damaged %+v", header.name,
						bit, o.id, end, owners[i].log.EndOffset(), o.log.CorruptRanges())
				}
				if bit%61 == 0 {
					o.append(1, 10)
					c.settle()
					o.check(0)
				}
			}
		}
	}
	for in := second + format.FrameHeaderBytes; in < second+format.FrameHeaderBytes+100; in += 17 {
		c := *r
		c.ops = nil
		c.fs = base.Kill(0)
		c.patch(name, in, []byte{raw[in] ^ 8})
		c.start()
		got := c.reopen(16, 17)
		got[0].check(0)
		var corrupt *CorruptError
		if _, err := got[1].read(4, 5, 1<<20); !errors.As(err, &corrupt) || corrupt.Start != 4 ||
			corrupt.Next != 5 {
			t.Fatalf("payload byte %d: %v", in, err)
		}
		if got[1].log.EndOffset() != 5 {
			t.Fatalf("payload byte %d: the log ends at %d: an offset is used again", in,
				got[1].log.EndOffset())
		}
	}
}

// If a journal group is so corrupt that its frames cannot be identified, it may have held the last
// entries of any log, and their offsets may be reused. Recovery therefore raises the term, even
// after a clean shutdown.
func TestJournalCorruptionRaisesTheTerm(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(1, 100)
	r.settle()
	at, name := r.store.journal.position, r.store.journal.current.path
	o.append(1, 100)
	r.settle()
	term := o.log.Term()
	r.stop()
	r.patch(name, at, make([]byte, format.GroupHeaderBytes+2*format.FrameHeaderBytes))
	r.kill(0)
	o = r.open(16)
	if r.store.stats.JournalCorruptions == 0 || o.log.Term() <= term {
		t.Fatalf("%d damages, term %d after %d", r.store.stats.JournalCorruptions, o.log.Term(), term)
	}
}
