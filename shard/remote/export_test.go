package remote

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
)

// ForgetFirstUpload leaves the oldest object in flight out of the next manifest.
func (p *Part) ForgetFirstUpload() { p.session.objects.uploads.Pop() }

// EndRewriteEarly makes the running rewrite end with its oldest object in flight.
func (p *Part) EndRewriteEarly() {
	s := p.session
	for s.objects.uploads.Len() > 1 {
		s.objects.uploads.PopBack()
	}
	s.rewrites.limit = (*s.objects.uploads.Front()).entry.Next
}

// CheckObject returns the error of an export from offset 0 that has passed on some offsets, and skipped others.
func CheckObject(offsets, skipped []core.Offset) error {
	u, e := &upload{builder: object.Builder{Buffers: [][]byte{make([]byte, 8<<10)}}}, &segment.Export{}
	for _, offset := range offsets {
		u.Add(&format.FrameHeader{Kind: format.FrameData, BaseOffset: offset, Span: 1}, nil, nil)
	}
	for _, offset := range skipped {
		e.Skipped = append(e.Skipped, format.OffsetRange{First: offset, Next: offset + 1})
	}
	u.Finish(e)
	return e.Err
}

// SavedStateBytes returns the size of the states that wait for a restore point on the part's shard.
func (p *Part) SavedStateBytes() int64 { return p.shared.budget.stateBytes }

// OccupySweeps makes the sweeps of the part's shard wait, as if other partitions were being swept.
func (p *Part) OccupySweeps() (release func()) {
	b := &p.shared.budget.sweeps
	b.running += sweepsMax
	return func() {
		b.running -= sweepsMax
		b.wakeFirst()
	}
}
