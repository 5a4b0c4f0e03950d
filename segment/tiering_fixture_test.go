package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// fixtureTiering makes the fixture's owners TieredOwners. The manifest's objects don't exist: the
// store never reads them.
type fixtureTiering struct {
	manifest     *object.Manifest
	bucketHidden bool
	pages        map[object.Name]object.Entries
	pageReads    int
}

func (t *fixtureTiering) Manifest() *object.Manifest { return t.manifest }
func (t *fixtureTiering) BucketUsable() bool         { return !t.bucketHidden }

func (t *fixtureTiering) RemotePage(page *object.Entry) (object.Entries, bool) {
	t.pageReads++
	return t.pages[page.Name], !t.bucketHidden
}

func (t *fixtureTiering) appendManifest(state []byte) []byte {
	if t.manifest == nil {
		return state
	}
	return t.manifest.Append(state)
}

func (t *fixtureTiering) loadManifest(b []byte) (err error) {
	if t.manifest = nil; len(b) > 0 {
		t.manifest, err = object.ParseManifest(b)
	}
	return err
}

// manifestUpTo returns a manifest that offloads the records below an offset.
func manifestUpTo(next core.Offset) *object.Manifest {
	m := &object.Manifest{Offloads: true}
	if next > 0 {
		m.Add(object.Entry{Cluster: "c", Name: object.Name{Next: next}, Size: object.HeaderBytes + 1}, 0, object.Paging{})
	}
	return m
}

const tieredRecordBytes = 70 << 10

// tiered returns the options of a tiered log with three records per segment.
func tiered(localNanos, localBytes int64) func(*storeFixtureOptions) {
	return func(o *storeFixtureOptions) {
		o.log.SegmentBytes, o.store.ScrubNanos = 256<<10, -1
		o.log.Tiered, o.log.LocalRetentionNanos, o.log.LocalRetentionBytes = true, localNanos, localBytes
	}
}

// tieredLeader is a leader whose records are one entry and one object each. A page has two entries.
type tieredLeader struct {
	*fixtureReplica
	records []object.Entry
	indexes []core.Index
	nonce   uint64
}

func newTieredLeader(t fixtureT, records int, change func(*storeFixtureOptions)) *tieredLeader {
	r := &tieredLeader{fixtureReplica: newReplica(t, change)}
	r.pages = map[object.Name]object.Entries{}
	r.lead(1)
	r.produce(records)
	return r
}

func (r *tieredLeader) produce(records int) {
	r.t.Helper()
	for range records {
		r.write(1, tieredRecordBytes)
		r.noteRecord()
	}
}

// noteRecord commits the record that was just appended, and describes its object.
func (r *tieredLeader) noteRecord() {
	r.commitAll()
	r.indexes = append(r.indexes, r.log.index)
	r.records = append(r.records, object.Entry{Cluster: "c", Name: object.Name{Next: r.log.end, Epoch: 1},
		Base: r.log.end - 1, Size: object.HeaderBytes + 1, RecordBytes: tieredRecordBytes,
		FirstAppendTime: r.clock.wall, LastAppendTime: r.clock.wall})
}

// proposeUpload appends a manifest that lists the records below an offset.
func (r *tieredLeader) proposeUpload(next core.Offset) {
	r.t.Helper()
	m := r.manifest.Clone()
	m.Offloads = !r.log.options.Compact
	paging := object.Paging{Partition: replicaID, Entries: 2,
		Nonce: func() uint64 { r.nonce++; return r.nonce }}
	for m.Next < next {
		for _, page := range m.Add(r.records[m.Next], r.indexes[m.Next], paging) {
			entries, err := object.ParsePage(page.Data, replicaID, &page.Entry)
			if err != nil {
				r.t.Fatal(err)
			}
			r.pages[page.Entry.Name] = entries
		}
	}
	if err := r.store.AppendControl(r.log, format.FrameManifest, m.Append(nil), core.DurabilitySync,
		true); err != nil {
		r.t.Fatal(err)
	}
	r.settle()
}

func (r *tieredLeader) upload(next core.Offset) {
	r.t.Helper()
	r.proposeUpload(next)
	r.commitAll()
}

// idle runs enough retention checks for their work to finish. Everything gets committed.
func (r *fixtureReplica) idle() {
	r.t.Helper()
	for range 8 {
		r.commitAll()
		r.tick(10e6)
	}
	r.commitAll()
}

func (r *fixtureReplica) configure(change func(*LogOptions)) {
	change(&r.options.log)
	r.store.SetOptions(r.log, r.logOptions())
}

// wantStarts checks the log start and the local start, and that the local records are readable.
func (r *fixtureReplica) wantStarts(when string, start, local core.Offset) {
	r.t.Helper()
	if l := r.log; l.StartOffset() != start || l.LocalStart() != local {
		r.t.Fatalf("%s: the log starts at %d and locally at %d, want %d and %d", when, l.StartOffset(),
			l.LocalStart(), start, local)
	}
	if _, err := r.reader().read(local, r.log.end, 1<<20); err != nil || len(r.log.CorruptRanges()) > 0 {
		r.t.Fatalf("%s: reading the local records returns %v; corrupt: %+v", when, err, r.log.CorruptRanges())
	}
}
