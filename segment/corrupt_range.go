package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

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
	// proof is zero while the range is being reread. It stays zero for a read error, whose proof is in segment.badSectors.
	proof suspect.Loss
	// suspicion identifies the range while it is being reread (corruption_check.go), and is 0 otherwise.
	suspicion uint64
}

func (d CorruptRange) unconfirmed() bool { return d.suspicion != 0 }

func (d CorruptRange) offsets() format.OffsetRange {
	return format.OffsetRange{First: d.Start, Next: d.Next}
}

// onlyUnreadable reports whether the range has only had read errors, and no check of its contents is running or done.
func (d CorruptRange) onlyUnreadable() bool {
	return isReadError(d.Cause) && !d.unconfirmed() && !d.proof.Proven()
}

// harmlessCorruption is corruption that affects no record: in a header, a write mark, padding, or a
// file that can be rebuilt.
type harmlessCorruption struct {
	file  string
	start int64
}
