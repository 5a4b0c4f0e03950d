package segment

import "github.com/pulsemq/pulsemq/core"

// CorruptRange is a range of records that the disk lost below the durable point.
type CorruptRange struct {
	Start, Next           core.Offset // [Start, Next)
	IndexFirst, IndexNext core.Index  // [IndexFirst, IndexNext); both 0 when not known
	File                  string      // the file that should contain them; empty if unknown
	FoundAt               int64       // wall clock when this process first found it
	Cause                 error
	// outage is set if only the background scrub has failed to read the range, and it is too wide for a bad sector.
	// Another replica takes over and repairs it, but operators see it as a read error.
	outage bool
	// suspectedAt is when a read or a scan found the range, or 0 once it is confirmed (corruption_check.go).
	suspectedAt int64 // monotonic
}

// harmlessCorruption is corruption that affects no record: in a header, a write mark, padding, or a
// file that can be rebuilt.
type harmlessCorruption struct {
	file  string
	start int64
}
