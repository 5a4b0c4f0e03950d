package object

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// PageEntries is the number of entries in a page.
	PageEntries = 64
	// PageBytesMax is more than the size of any page.
	PageBytesMax = 16 << 10
)

// Page is an encoded page and its entry.
type Page struct {
	Entry Entry
	Data  []byte
}

// newPage encodes entries of one level. The page takes the epoch of the last one.
func newPage(id core.PartitionID, s Entries, cluster string, nonce uint64) Page {
	e := s[len(s)-1]
	e.Level, e.Cluster, e.Nonce, e.Base = e.Level+1, cluster, nonce, s[0].Base
	e.RecordBytes, e.FirstAppendTime = s.RecordBytes(), s[0].FirstAppendTime
	for i := range s {
		e.MaxTimestamp = max(e.MaxTimestamp, s[i].MaxTimestamp)
		e.LastAppendTime = max(e.LastAppendTime, s[i].LastAppendTime)
	}
	b := s.append(appendIdentity(nil, pageMagic, id, e.Name))
	b = be.AppendUint32(b, proto.CRC(b))
	e.Size = int64(len(b))
	return Page{e, b}
}

// ParsePage decodes a page, and verifies that it is the one that a partition's entry describes. If
// that entry has been cut, so is the result. The result doesn't refer to b.
func ParsePage(b []byte, id core.PartitionID, e *Entry) (Entries, error) {
	name := e.StoredName()
	d, err := unseal(b, pageMagic, id, name)
	if err != nil {
		return nil, err
	}
	s, err := d.entries()
	if err != nil {
		return nil, err
	}
	matches := len(s) > 0 && s[0].Base == e.Base && s[len(s)-1].Next == name.Next
	for i := range s {
		matches = matches && int(s[i].Level)+1 == int(e.Level)
	}
	if !matches {
		return nil, fmt.Errorf("%w: the page doesn't have offsets [%d, %d) at level %d", ErrForeign, e.Base,
			name.Next, e.Level)
	}
	s = slices.DeleteFunc(s, func(child Entry) bool { return child.Base >= e.Next })
	if last := &s[len(s)-1]; last.Next > e.Next {
		last.Cut(e.Next)
	}
	return s, nil
}
