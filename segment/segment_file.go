package segment

import (
	"path"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// fileWaiter is told when a segment's file is open, or why it is not. It may use
// the segment again from within, which begins another open.
type fileWaiter interface {
	fileReady(g *segment, err error)
}

// segment is one file of a log.
//
// Invariants: frames with an index in [header.BaseIndex, the next segment's base)
// and no others count; position is a multiple of core.DiskAlignment.
type segment struct {
	log    *Log
	header format.FileHeader
	path   string

	position  int64 // end of what was written, or is being written
	allocated int64 // up to where the file has been reserved
	lastIndex core.Index
	next      core.Offset // after its last frame
	rollAt    int64       // monotonic, when it has been written to for long enough; 0 unknown

	index *format.Index // nil while it is not loaded
	// of the active segment: below this position the index has not been built
	indexFrom int64
	// put together from pieces: right, but its entries lie elsewhere than those of one pass
	indexPieced bool
	indexJob    *indexJob
	indexUsed   int64 // monotonic
	appendFirst int64 // wall clock of its oldest frame; 0 unknown
	appendLast  int64 // and of its newest
	// maxTimestamp is the greatest of its records and cursorBytes what its cursors take, when
	// learned: what a whole index said outlives it.
	maxTimestamp int64
	cursorBytes  int64
	learned      bool

	stateName     string     // what StateFresh makes, once a state was written
	statePoint    core.Index // of its .state file; 0 none
	stateVerified bool       // written and read back by this process, or found valid
	ended         bool       // nothing is written to it any more
	looking       bool       // for the age of its frames
	returning     bool       // what is reserved behind its end is being given back: no writes
	idleExtent    bool       // that was given back: the next extent is a small one
	removing      bool
	removed       bool
	readers       int // reads in flight; the file is not removed under them

	file    core.FileID
	opening bool
	users   int
	waiters []fileWaiter
	older   *segment // in the list of open files without a user
	newer   *segment
	listed  bool
}

// stem is the path of the segment's files without their extensions.
func (g *segment) stem() string { return strings.TrimSuffix(g.path, format.LogExtension) }

// dir is the partition's folder.
func (g *segment) dir() string { return path.Dir(g.path) }

// stateFresh is the name under which its state file is written; each has many, in turn.
func (g *segment) stateFresh() string {
	if g.stateName == "" {
		g.stateName = format.StateFresh(g.stem())
	}
	return g.stateName
}

func (g *segment) empty() bool { return g.position <= format.FileHeaderBytes }

// inUse says whether a read, a write or a worker has to do with its file.
func (g *segment) inUse() bool {
	return g.users > 0 || g.readers > 0 || g.indexJob != nil || g.opening || g.returning
}

// end is the point up to which the segment is written.
func (g *segment) end() format.SealedPoint {
	return format.SealedPoint{Segment: g.header.Segment, Position: g.position, Index: g.lastIndex,
		NextOffset: g.next}
}

// statePath is the path of its state file.
func (g *segment) statePath() string { return strings.TrimSuffix(g.stateFresh(), format.NewSuffix) }

// newSegment is a segment of a log that has no file yet.
func (s *environment) newSegment(l *Log, number core.SegmentNumber, base core.Offset,
	index core.Index,
	salt uint64) *segment {
	g := &segment{log: l, header: format.FileHeader{
		Kind: format.FileSegment, Incarnation: s.folder.Incarnation, Topic: l.id.Topic,
		Partition: l.id.Partition,
		Number:    l.id.Number, Segment: number, BaseOffset: base, BaseIndex: index, Salt: salt,
	}}
	g.path = l.segmentPath(base, number)
	g.position, g.lastIndex, g.next = format.FileHeaderBytes, index-1, base
	return g
}
