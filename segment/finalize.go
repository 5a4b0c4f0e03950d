package segment

import (
	"errors"
	"strings"

	"github.com/pulsemq/pulsemq/segment/format"
)

// finalizer finalizes the files of segments that have ended.
type finalizer struct {
	*environment
	jobs *jobQueue
	logs *logLists
	pool freeList[finalizeJob]
}

// finalize finalizes a log's last segment, whose data must be durable. The index is saved to a
// file, and the preallocated space is released.
func (s *finalizer) finalize(l *Log, g *segment) {
	s.stats.Rolls++
	l.writing.rollWanted = false
	g.ended, g.indexUsed = true, s.mono
	l.states.bytes = max(l.states.bytes, s.options.StateBytes) // every roll triggers a state file
	s.logs.visitSoon(l)
	j := s.pool.get()
	l.writing.finalizing++
	j.finalizer, j.log, j.header, j.path, j.end = s, l, g.header, g.path, g.position
	if g.indexComplete() && !g.indexMerged && len(g.indexSkipped) == 0 && !g.indexSuspect {
		if !l.transactional() {
			g.index.Markers.ForgetLoss()
		}
		j.index, j.indexTempPath = g.index, g.stem()+format.IndexExtension+format.TempSuffix
	}
	s.jobs.submit(j)
	g.allocated = g.position
}

// finalizeJob is the job that finalizes the files of an ended segment.
type finalizeJob struct {
	finalizer     *finalizer
	log           *Log
	header        format.FileHeader
	path          string
	end           int64
	index         *format.Index // immutable by now; nil if incomplete
	indexTempPath string        // temporary name of the index file
	buf           []byte        // reusable buffer for the index file
	err           error
}

const (
	// finalizeJobsPooledMax limits the pool of reusable jobs.
	finalizeJobsPooledMax = 16
	// finalizeJobPooledBytesMax limits the memory of a pooled job. The index for 1 GiB of 256 KiB
	// batches takes 150 KB.
	finalizeJobPooledBytesMax = 256 << 10
)

func (s *finalizer) free(j *finalizeJob) {
	if len(s.pool) < finalizeJobsPooledMax && cap(j.buf) <= finalizeJobPooledBytesMax {
		*j = finalizeJob{buf: j.buf[:0]}
		s.pool = append(s.pool, j)
	}
}

// Run saves the index and truncates the segment. A failure only costs space or an index rebuild.
func (j *finalizeJob) Run() {
	files := j.finalizer.workerFS.states
	if j.index != nil {
		j.buf = format.AppendIndexFile(j.buf[:0], &j.header, j.index)
		j.err = format.WriteIndexFile(files, j.indexTempPath, j.buf)
	}
	f, err := files.Open(j.path)
	if err != nil {
		j.err = errors.Join(j.err, format.IgnoreMissing(err)) // it may have been removed meanwhile
		return
	}
	defer f.Close()
	j.err = errors.Join(j.err, f.Truncate(j.end))
}

// Done logs any error.
func (j *finalizeJob) Done() {
	j.log.writing.finalizing--
	if j.err != nil {
		j.finalizer.log.Warn("cannot finalize the files of a closed segment", "segment",
			strings.TrimSuffix(j.path, format.LogExtension), "error", j.err)
	}
	j.finalizer.free(j)
}
