package replay

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// CheckLengths returns an error if a file has lost its end. The journal would otherwise just look shorter, and
// acknowledged writes would vanish unreported.
func (r *Journal) CheckLengths() error {
	for _, f := range r.Files {
		if f.Truncated() {
			return fmt.Errorf("the journal file %s was truncated from %d to %d bytes, so acknowledged writes may be lost; copy the file again, or see \"A journal file is truncated\" in the recovery guide",
				f.Path, f.Listed.Bytes, f.Size)
		}
	}
	return nil
}

// Truncated reports whether a file is shorter than any crash can leave it, and may have lost groups.
func (f *File) Truncated() bool {
	if f.Size < format.FileHeaderBytes {
		return true
	}
	n := len(f.Groups)
	if f.Size >= f.Listed.Bytes || n == 0 || f.Size >= f.Groups[n-1].End()+core.DiskAlignment {
		return false
	}
	// A file has its full size before a running shard writes to it. Only the copy for a new layout has other
	// groups in a short file. Those are in its first generation, and precede any restart.
	running := f.Header.FileGeneration > 1
	for _, g := range f.Groups {
		if g.Flags&format.GroupRestart != 0 {
			running = true
		} else if running {
			return true
		}
	}
	return false
}
