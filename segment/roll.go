package segment

import (
	"errors"
	"io/fs"
	"strings"

	"github.com/pulsemq/pulsemq/segment/format"
)

// segmentSaves settles the files of segments that have ended.
type segmentSaves struct {
	*environment
	jobs *jobQueue
	pool []*segmentSave
}

// ended takes leave of a log's last segment: what is written to it is
// durable. Its index goes to a file, and what was reserved behind its end is
// given back.
func (s *segmentSaves) ended(l *Log, g *segment) {
	s.stats.Rolls++
	l.writing.rollWanted = false
	g.ended, g.indexUsed = true, s.mono
	l.states.bytes = max(l.states.bytes, s.options.StateBytes) // a state stands at each roll
	j := s.take()
	j.header, j.path, j.end = g.header, g.path, g.position
	if g.indexFrom <= format.FileHeaderBytes && g.index != nil && !g.indexPieced {
		j.index, j.indexFresh = g.index, g.stem()+format.IndexExtension+format.NewSuffix
	}
	s.jobs.submit(j)
	g.allocated = g.position
}

// segmentSave is the job that settles the files of an ended segment.
type segmentSave struct {
	saves      *segmentSaves
	header     format.FileHeader
	path       string
	end        int64
	index      *format.Index // not changed any more; nil: not all of it is known
	indexFresh string        // the name under which its file is written first
	room       []byte        // of that file, kept for the next one
	err        error
}

const (
	// savesSpareMax bounds the jobs that are kept to be used again.
	savesSpareMax = 16
	// saveSpareBytesMax is how much memory a job that is kept may hold: the index of 1 GiB
	// in batches of 256 KiB takes 150 KB.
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

// Run does the work on a worker. A failure costs room or a rebuild, nothing else.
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

// Done logs what went wrong.
func (j *segmentSave) Done() {
	if j.err != nil {
		j.saves.log.Warn("cannot finalize the files of a closed segment", "segment",
			strings.TrimSuffix(j.path, format.LogExtension), "error", j.err)
	}
	j.saves.free(j)
}
