package segment

import (
	"errors"
	"io/fs"
	"strings"

	"github.com/pulsemq/pulsemq/segment/format"
)

// segmentSaves finalizes the files of segments that have ended.
type segmentSaves struct {
	*environment
	jobs *jobQueue
	pool []*segmentSave
}

// ended finalizes a log's last segment, whose data must be durable. The index is saved to a file,
// and the preallocated space is released.
func (s *segmentSaves) ended(l *Log, g *segment) {
	s.stats.Rolls++
	l.writing.rollWanted = false
	g.ended, g.indexUsed = true, s.mono
	l.states.bytes = max(l.states.bytes, s.options.StateBytes) // every roll triggers a state file
	j := s.take()
	j.header, j.path, j.end = g.header, g.path, g.position
	if g.indexFrom <= format.FileHeaderBytes && g.index != nil && !g.indexPieced {
		j.index, j.indexFresh = g.index, g.stem()+format.IndexExtension+format.NewSuffix
	}
	s.jobs.submit(j)
	g.allocated = g.position
}

// segmentSave is the job that finalizes the files of an ended segment.
type segmentSave struct {
	saves      *segmentSaves
	header     format.FileHeader
	path       string
	end        int64
	index      *format.Index // immutable by now; nil if incomplete
	indexFresh string        // temporary name of the index file
	room       []byte        // reusable buffer for the index file
	err        error
}

const (
	// savesSpareMax limits the pool of reusable jobs.
	savesSpareMax = 16
	// saveSpareBytesMax limits the memory of a pooled job. The index for 1 GiB of 256 KiB batches
	// takes 150 KB.
	saveSpareBytesMax = 256 << 10
)

func (s *segmentSaves) take() *segmentSave {
	n := len(s.pool)
	if n == 0 {
		return &segmentSave{saves: s}
	}
	j := s.pool[n-1]
	s.pool[n-1] = nil
	s.pool = s.pool[:n-1]
	return j
}

func (s *segmentSaves) free(j *segmentSave) {
	if len(s.pool) < savesSpareMax && cap(j.room) <= saveSpareBytesMax {
		*j = segmentSave{saves: s, room: j.room[:0]}
		s.pool = append(s.pool, j)
	}
}

// Run saves the index and truncates the segment. A failure only costs space or an index rebuild.
func (j *segmentSave) Run() {
	files := j.saves.ports.FS
	if j.index != nil {
		j.room = format.AppendIndexFile(j.room[:0], &j.header, j.index)
		j.err = format.WriteIndexFile(files, j.indexFresh, j.room)
	}
	f, err := files.Open(j.path)
	if errors.Is(err, fs.ErrNotExist) {
		return // it was removed meanwhile
	}
	if err != nil {
		j.err = errors.Join(j.err, err)
		return
	}
	defer f.Close()
	if err := f.Truncate(j.end); err != nil {
		j.err = errors.Join(j.err, err)
	}
}

// Done logs any error.
func (j *segmentSave) Done() {
	if j.err != nil {
		j.saves.log.Warn("cannot finalize the files of a closed segment", "segment",
			strings.TrimSuffix(j.path, format.LogExtension), "error", j.err)
	}
	j.saves.free(j)
}
