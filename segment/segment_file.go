package segment

import (
	"path"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// fileWaiter is notified when opening a segment's file has finished or failed. The callback may
// acquire the segment again, which starts another open.
type fileWaiter interface {
	fileReady(g *segment, err error)
}

// segment is one file of a log.
//
// Invariants: only frames with an index in [header.BaseIndex, the next segment's base) are valid;
// position is a multiple of core.DiskAlignment.
type segment struct {
	log    *Log
	header format.FileHeader
	path   string

	position  int64 // end of the data written or being written
	allocated int64 // end of the preallocated space
	lastIndex core.Index
	next      core.Offset // the offset after its last frame
	rollAt    int64       // monotonic time of the roll by age; 0 if unknown

	// unmeasured is set if position is the file's size at startup. After a crash, that size can include
	// preallocated space. Loading the index measures that space as unusedBytes.
	unmeasured  bool
	unusedBytes int64

	index *format.Index // nil while it is not loaded
	// indexFrom is the position in the active segment below which the index has not been built.
	indexFrom int64
	// indexMerged is set if the index was assembled from several partial indexes. It is correct,
	// but its entries differ from those that a single scan of the segment would produce.
	indexMerged bool
	indexJob    *indexJob
	indexUsed   int64 // monotonic
	// indexDoubted is when the index was built by a scan that may have missed transaction markers because
	// of a read error, or 0. Such an index is dropped after a while, even if it is in use.
	indexDoubted int64 // monotonic
	appendFirst  int64 // wall clock of its oldest frame; 0 unknown
	appendLast   int64 // wall clock of its newest frame; 0 if unknown
	// maxTimestamp is the greatest record timestamp, and stateFrameBytes the size of the state
	// frames. If statsKnown is set, both came from a complete index and stay valid after it is
	// dropped.
	maxTimestamp    int64
	stateFrameBytes int64
	statsKnown      bool

	// indexSuspect is set if the last scan for the index has found corruption, and indexLoss confirms that.
	indexSuspect bool
	indexLoss    suspect.Loss
	// headerWatch counts the consecutive builds of the index that found the segment unreadable, and headerLoss confirms that.
	headerWatch suspect.Watch
	headerLoss  suspect.Loss

	// badSectors are the unreadable holes that readers and scans may skip.
	badSectors format.BadSectors
	// suspectHoles are the unreadable holes that are still being checked, in order.
	suspectHoles []format.Hole
	// failedRange is where a read has failed since the last check for bad sectors, or zero.
	failedRange scanRange
	// quarantineDir receives the segment's file when it is removed, unless it is "".
	quarantineDir string
	// indexSkipped has the unreadable blocks whose entries the index and its cached statistics lack.
	indexSkipped []int64

	stateTempName   string     // cached result of format.StateTempPath
	keep, keepFile  bool       // see keepSegment
	removalCounted  bool       // in removals.unfinished, while it waits for its readers
	statePoint      core.Index // index of its .state file, or 0
	stateVerified   bool       // written and read back by this process, or found valid
	ended           bool       // nothing is written to it any more
	scanningExpiry  bool       // an expiryScan is running
	releasingExtent bool       // its preallocated space is being released, so no writes
	idleExtent      bool       // that space was released, so the next extent is small
	removing        bool
	removed         bool
	readers         int // reads in flight; the file is not removed under them

	stateOffloadLimit core.Offset     // Log.offloadLimit in its .state file
	removal           *orderedRemoval // nil unless it is being removed in order

	file    core.FileID
	opening bool
	users   int
	waiters []fileWaiter
	older   *segment // in the list of open files without a user
	newer   *segment
	idle    bool
}

// stem returns the path of the segment's files without their extensions.
func (g *segment) stem() string { return strings.TrimSuffix(g.path, format.LogExtension) }

// dir returns the partition's directory.
func (g *segment) dir() string { return path.Dir(g.path) }

// stateTempPath returns the temporary name of the segment's state file. The name is cached, because
// the file is replaced many times.
func (g *segment) stateTempPath() string {
	if g.stateTempName == "" {
		g.stateTempName = format.StateTempPath(g.stem())
	}
	return g.stateTempName
}

func (g *segment) empty() bool { return g.position <= format.FileHeaderBytes }

func (g *segment) hasVerifiedState() bool { return g.statePoint != 0 && g.stateVerified }

// inUse reports whether a read, a write or a worker is using the segment's file.
func (g *segment) inUse() bool {
	return g.users > 0 || g.readers > 0 || g.indexJob != nil || g.opening || g.releasingExtent
}

// end returns the point up to which the segment is written.
func (g *segment) end() format.SealedPoint {
	return format.SealedPoint{Segment: g.header.Segment, Position: g.position, Index: g.lastIndex,
		NextOffset: g.next}
}

// statePath returns the path of its state file.
func (g *segment) statePath() string { return strings.TrimSuffix(g.stateTempPath(), format.TempSuffix) }

// newSegment returns a segment whose file does not exist yet.
func (s *environment) newSegment(l *Log, number core.SegmentNumber, base core.Offset,
	index core.Index,
	salt uint64) *segment {
	g := &segment{log: l, header: format.FileHeader{
		Kind: format.FileSegment, DirectoryID: s.dataDir.DirectoryID, Topic: l.id.Topic,
		Partition: l.id.Partition,
		Number:    l.id.Number, Segment: number, BaseOffset: base, BaseIndex: index, Salt: salt,
	}}
	g.path = l.segmentPath(base, number)
	g.position, g.lastIndex, g.next = format.FileHeaderBytes, index-1, base
	return g
}

// segmentPath returns the path of a segment's file.
func (l *Log) segmentPath(base core.Offset, number core.SegmentNumber) string {
	dir := ""
	if g := l.active(); g != nil {
		dir = g.dir()
	} else {
		dir = l.id.dir()
	}
	var room [128]byte
	b := append(append(room[:0], dir...), '/')
	return string(append(format.AppendSegmentName(b, base, number), format.LogExtension...))
}
