package segment

import "github.com/pulsemq/pulsemq/core"

// fileJob is a job that blocks on files. The worker pool has separate workers for the awaited ones.
//
// Background jobs start in the order in which they were submitted, and awaited jobs overtake them.
// An awaited job must therefore not depend on a background job, and it uses awaitedFS, which bounds its delay.
// An index rebuild is always awaited, even if retention or the scrubber began it, because a request may need that index.
type fileJob interface {
	core.Job
	// Awaited reports whether a request may be waiting for the job.
	Awaited() bool
}

// Reads wait for indexes, and appends wait for the release of an extent, free space and truncation.

func (*indexJob) Awaited() bool     { return true }
func (*preallocator) Awaited() bool { return true }
func (*spaceJob) Awaited() bool     { return true }
func (*truncateJob) Awaited() bool  { return true }

func (*funcJob) Awaited() bool        { return false }
func (*expiryScan) Awaited() bool     { return false }
func (*exportJob) Awaited() bool      { return false }
func (*finalizeJob) Awaited() bool    { return false }
func (*pieceRead) Awaited() bool      { return false }
func (*removeFilesJob) Awaited() bool { return false }
func (*stateJob) Awaited() bool       { return false }
