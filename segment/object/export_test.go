package object

import "github.com/pulsemq/pulsemq/core"

// FindTime returns the first entry that ends after an offset and has a timestamp at or after t, or
// nil.
func (s Entries) FindTime(from core.Offset, t int64) *Entry {
	s = s.From(from)
	for i := range s {
		if s[i].MaxTimestamp >= t {
			return &s[i]
		}
	}
	return nil
}
