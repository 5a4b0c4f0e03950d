package object

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Objects and pages describe themselves. If the page or the restore point that lists them is lost, their
// entries can be recovered from a listing of their keys (ADR 24).

// DescribeBytes returns how much Describe needs from the start of a key of some size.
func DescribeBytes(size int64) int64 {
	if size <= PageBytesMax {
		return size
	}
	return HeaderBytes
}

// Describe returns the entry of an object or a page, given its first DescribeBytes bytes. The listed
// entry has only the cluster, the name and the size.
func Describe(b []byte, topic core.TopicID, id core.PartitionID, listed Entry) (Entry, error) {
	if d, err := unseal(b, pageMagic, id, listed.Name); err == nil {
		children, err := d.entries()
		if err != nil || len(children) == 0 {
			return Entry{}, fmt.Errorf("%w: the page has no valid entries", ErrCorrupt)
		}
		return newPage(id, children, listed.Cluster, listed.Nonce).Entry, nil
	}
	d, err := unseal(b[:min(len(b), HeaderBytes)], objectMagic, id, listed.Name)
	if err != nil {
		return Entry{}, err
	}
	listed.Base = d.offset()
	h, err := ParseHeader(b, id, &listed)
	if err != nil {
		return Entry{}, err
	}
	if h.Topic != topic && h.Topic != (core.TopicID{}) {
		return Entry{}, ErrOtherTopic
	}
	return h.Entry(listed.Cluster), nil
}

// Verify checks the whole object that an entry describes, and returns the header of its last frame.
func Verify(b []byte, id core.PartitionID, e *Entry) (last format.FrameHeader, _ error) {
	header, err := ParseHeader(b, id, e)
	if err != nil {
		return last, err
	}
	if int64(len(b)) != e.Size {
		return last, fmt.Errorf("%w: it has %d bytes instead of %d", ErrCorrupt, len(b), e.Size)
	}
	for _, block := range header.Blocks {
		if err := block.Verify(b[block.Position:block.End], id); err != nil {
			return last, err
		}
	}
	for b = b[header.Blocks[len(header.Blocks)-1].Position:]; len(b) > 0; b = b[format.FrameHeaderBytes+last.Bytes:] {
		last = format.DecodeFrameHeader(b)
	}
	return last, nil
}

// Era returns the era of the leader that has uploaded the object or page.
func (n Name) Era() int64 { return core.LeaderEpoch(n.Epoch).Era() }

// Cover chooses entries for the offsets [base, next). The candidates may overlap, because deposed
// leaders and rewrites leave objects behind. The result has gaps where no candidate fits. With mayCut,
// an entry may be cut to end where the next one begins.
func Cover(candidates Entries, base, next core.Offset, mayCut bool) (chosen Entries) {
	rest := slices.DeleteFunc(slices.Clone(candidates), func(e Entry) bool { return e.Base < base })
	slices.SortStableFunc(rest, func(a, b Entry) int { return cmp.Compare(a.Next, b.Next) })
	// reach has the lowest offset to which adjacent candidates lead back from an offset.
	reach := map[core.Offset]core.Offset{}
	reachOf := func(offset core.Offset) core.Offset {
		if lowest, known := reach[offset]; known {
			return lowest
		}
		return offset
	}
	for _, e := range rest {
		reach[e.Next] = min(reachOf(e.Next), reachOf(e.Base))
	}
	var fitting Entries
	for next > base {
		for n := len(rest); n > 0 && rest[n-1].Next >= next; n-- {
			fitting, rest = append(fitting, rest[n-1]), rest[:n-1]
		}
		fitting = slices.DeleteFunc(fitting, func(e Entry) bool { return e.Base >= next || e.Next > next && !mayCut })
		if len(fitting) == 0 {
			if len(rest) == 0 {
				break
			}
			next = rest[len(rest)-1].Next
			continue
		}
		// An earlier era may have other records at the same offsets. Of two uploads of the same offsets,
		// the later or smaller one is more compacted, and is safe to put before the objects of either.
		best := slices.MinFunc(fitting, func(a, b Entry) int {
			return cmp.Or(cmp.Compare(b.Era(), a.Era()), cmp.Compare(a.Next, b.Next),
				cmp.Compare(reachOf(a.Base), reachOf(b.Base)), cmp.Compare(b.Epoch, a.Epoch),
				cmp.Compare(a.Base, b.Base), cmp.Compare(a.Size, b.Size))
		})
		if best.Next > next {
			best.Cut(next)
		}
		chosen, next = append(chosen, best), best.Base
	}
	slices.Reverse(chosen)
	return chosen
}

// Clusters returns the clusters that may store the entries of one of the manifest's pages.
func (m *Manifest) Clusters(page *Entry) []string {
	clusters := []string{page.Cluster}
	for _, o := range m.Origins {
		if o.Next > page.Base && !slices.Contains(clusters, o.Cluster) {
			clusters = append(clusters, o.Cluster)
		}
	}
	return clusters
}

// RebuildPage returns the entries of a lost page that end after the log start. It returns nil if the
// candidates lack any of those offsets.
func (m *Manifest) RebuildPage(page *Entry, candidates Entries, logStart core.Offset) Entries {
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(e Entry) bool {
		// A cluster that has been restored may have continued with other records.
		inHistory := func(o Origin) bool { return o.Cluster == e.Cluster && e.Next <= o.Next }
		return e.Level+1 != page.Level || e.Epoch > page.Epoch ||
			e.Cluster != page.Cluster && !slices.ContainsFunc(m.Origins, inHistory)
	})
	s := Cover(candidates, page.Base, page.Next, m.Offloads).From(logStart)
	if len(s) == 0 || s[len(s)-1].Next != page.Next || len(s.Gaps(max(page.Base, logStart))) > 0 {
		return nil
	}
	// A clone may have uploaded other records at the same offsets.
	whole := s[0].Base == page.Base && page.StoredNext == 0 &&
		!slices.ContainsFunc(s, func(e Entry) bool { return e.StoredNext != 0 })
	if whole && s.RecordBytes() != page.RecordBytes {
		return nil
	}
	return s
}

// Gaps returns the offsets at or after from that no entry has, up to the last entry.
func (s Entries) Gaps(from core.Offset) (gaps []format.OffsetRange) {
	for _, e := range s.From(from) {
		if e.Base > from {
			gaps = append(gaps, format.OffsetRange{First: from, Next: e.Base})
		}
		from = e.Next
	}
	return gaps
}
