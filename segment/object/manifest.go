package object

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// The flags of an encoded manifest.
const (
	manifestOffloads = 1 << iota
	manifestFenced
	// Each of the remaining flags says that a field is present, because it is not 0.
	manifestVerified
	manifestMissing
	manifestAwaited
	manifestGaps

	manifestFlags = 1<<iota - 1
)

// GapsMax limits Manifest.Gaps.
const GapsMax = 64

// Unverified is the Manifest.Verified of a partition that has been fenced, or that lacks an object. No
// metadata epoch equals it.
const Unverified = math.MaxUint64

// Manifest lists a partition's objects. A manifest that has been shared never changes: Clone it
// first.
type Manifest struct {
	// Offloads is set if replicas may delete their local copy of the uploaded records.
	Offloads bool
	// Fenced is set while the bucket has a restore point that is not from this log.
	Fenced bool
	// Verified is the metadata epoch of the last resume of the cluster after which a leader has looked
	// for the objects. A resumed cluster may have an empty bucket, so nothing is offloaded until then.
	Verified uint64
	// MissingNext is the end of the newest records that the bucket is known to lack, and that the leader
	// cannot upload again. A replica that still has older records keeps them.
	MissingNext core.Offset
	// Leaders have been trying to upload a restore point that includes the entry at AwaitedIndex since
	// AwaitedSince, in Unix nanoseconds. Only the bucket shows whether one of them has succeeded.
	AwaitedIndex core.Index
	AwaitedSince int64
	// Gaps lists the first GapsMax ranges of offsets that the objects leave out, because the records were
	// corrupt when they were uploaded.
	Gaps []format.OffsetRange
	// Index and Next are the remote end: the log is uploaded up to and including the frame at Index,
	// and below the offset Next. No entry ends after Next.
	Index core.Index
	Next  core.Offset
	// Origins says which clusters have uploaded the objects, including those in pages. It is in
	// offset order.
	Origins []Origin
	Entries Entries
}

// Origin says that a cluster has uploaded the objects from the previous origin up to Next.
type Origin struct {
	Cluster string
	Next    core.Offset
}

// Paging says how Manifest.Add makes pages.
type Paging struct {
	Partition core.PartitionID
	// Cluster stores the pages. "" means the cluster of the object that completes a page.
	Cluster string
	// Entries is the number of entries in a page, from 2 to PageEntries. 0 means PageEntries.
	Entries int
	// Nonce returns a new random number.
	Nonce func() uint64
}

// Clone returns a copy that may be changed. The clone of nil is an empty manifest.
func (m *Manifest) Clone() *Manifest {
	if m == nil {
		return &Manifest{}
	}
	c := *m
	c.Gaps, c.Origins, c.Entries = slices.Clone(m.Gaps), slices.Clone(m.Origins), slices.Clone(m.Entries)
	return &c
}

// Add appends an object, and moves the remote end to the object's end and the given index. It
// returns the pages that the object has completed, which must be in the bucket before the manifest
// is committed. Every page ends with the new object, so it is never below an earlier remote end.
func (m *Manifest) Add(e Entry, index core.Index, p Paging) (pages []Page) {
	last := len(m.Entries) - 1
	core.Assert(last < 0 || e.Base >= m.Entries[last].Next, "objects are added in order")
	m.Entries, m.Index, m.Next = append(m.Entries, e), index, max(m.Next, e.Next)
	if n := len(m.Origins); n > 0 && m.Origins[n-1].Cluster == e.Cluster {
		m.Origins = m.Origins[:n-1]
	}
	m.Origins = append(m.Origins, Origin{e.Cluster, e.Next})

	for n := cmp.Or(p.Entries, PageEntries); len(m.Entries) >= n; {
		at := len(m.Entries) - n
		run := m.Entries[at:]
		if slices.ContainsFunc(run, func(e Entry) bool { return e.Level != run[0].Level }) {
			break
		}
		page := newPage(p.Partition, run, cmp.Or(p.Cluster, e.Cluster), p.Nonce())
		m.Entries, pages = append(m.Entries[:at], page.Entry), append(pages, page)
	}
	return pages
}

// DropBelow removes the entries that end at or below the log start. It doesn't move the remote end.
func (m *Manifest) DropBelow(start core.Offset) {
	m.Entries = m.Entries.From(start)
	m.Gaps = slices.DeleteFunc(m.Gaps, func(g format.OffsetRange) bool { return g.Next <= start })
	m.Origins = slices.DeleteFunc(m.Origins, func(o Origin) bool { return o.Next <= start })
}

// Bytes returns the size of the frames in the entries that end after the log start. An entry that
// begins before it counts in full. The manifest may be nil.
func (m *Manifest) Bytes(start core.Offset) int64 {
	if m == nil {
		return 0
	}
	return m.Entries.From(start).RecordBytes()
}

// Append appends the manifest's encoding.
func (m *Manifest) Append(b []byte) []byte {
	b = append(b, version, 0)
	flags := len(b) - 1
	if m.Offloads {
		b[flags] |= manifestOffloads
	}
	if m.Fenced {
		b[flags] |= manifestFenced
	}
	if m.Verified != 0 {
		b[flags] |= manifestVerified
		b = be.AppendUint64(b, m.Verified)
	}
	if m.MissingNext != 0 {
		b[flags] |= manifestMissing
		b = appendInt(b, m.MissingNext)
	}
	if m.AwaitedIndex != 0 || m.AwaitedSince != 0 {
		b[flags] |= manifestAwaited
		b = appendInt(appendInt(b, m.AwaitedIndex), m.AwaitedSince)
	}
	if len(m.Gaps) > 0 {
		b[flags] |= manifestGaps
		b = append(b, byte(len(m.Gaps)))
		for _, g := range m.Gaps {
			b = appendInt(appendInt(b, g.First), g.Next)
		}
	}
	b = appendInt(appendInt(b, m.Index), m.Next)
	b = be.AppendUint16(b, uint16(len(m.Origins)))
	for _, o := range m.Origins {
		b = appendInt(appendText(b, o.Cluster), o.Next)
	}
	return m.Entries.append(b)
}

// ParseManifest decodes a manifest. The result doesn't refer to b.
func ParseManifest(b []byte) (*Manifest, error) {
	d := decoder{core.Decoder{Rest: b}}
	v, flags := d.U8(), d.U8()
	if !d.Failed && (v != version || flags&^manifestFlags != 0) {
		return nil, fmt.Errorf("%w: %d, with flags %#x", ErrVersion, v, flags)
	}
	m := &Manifest{Offloads: flags&manifestOffloads != 0, Fenced: flags&manifestFenced != 0}
	if flags&manifestVerified != 0 {
		m.Verified = d.U64()
	}
	if flags&manifestMissing != 0 {
		m.MissingNext = d.offset()
	}
	if flags&manifestAwaited != 0 {
		m.AwaitedIndex, m.AwaitedSince = core.Index(d.U64()), d.i64()
	}
	if flags&manifestGaps != 0 {
		for n := d.U8(); n > 0; n-- {
			m.Gaps = append(m.Gaps, format.OffsetRange{First: d.offset(), Next: d.offset()})
		}
	}
	m.Index, m.Next = core.Index(d.U64()), d.offset()
	for n := d.U16(); n > 0; n-- {
		o := Origin{Cluster: d.text(), Next: d.offset()}
		if d.Failed || !ValidCluster(o.Cluster) {
			return nil, fmt.Errorf("%w: the manifest has an invalid cluster ID", ErrCorrupt)
		}
		m.Origins = append(m.Origins, o)
	}
	var err error
	if m.Entries, err = d.entries(); err != nil {
		return nil, err
	}
	if m.Next < 0 || len(m.Entries.From(m.Next)) > 0 {
		return nil, fmt.Errorf("%w: the manifest has entries after its end, offset %d", ErrCorrupt, m.Next)
	}
	return m, nil
}
