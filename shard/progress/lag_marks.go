package progress

import (
	"slices"
	"sort"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// lagMarksMax limits a partition's marks (see LagMarks). If each is 25% older than the next, 64
	// marks cover ages from two seconds to a month.
	lagMarksMax = 64

	// The log is consulted when marks are further apart than both lagErrorMax and 1/lagErrorDivisor
	// of the age. A lag of a day need not be accurate to the second.
	lagErrorMax     = int64(2 * time.Second)
	lagErrorDivisor = 4
)

// LagMarks is a list of marks, each an end offset and a time, for estimating when a partition's
// records were stored. Records below a mark's end were stored no later than its time, and the
// others no earlier.
//
// Invariants: ends rise strictly, times never fall, and there are at most lagMarksMax marks.
type LagMarks []lagMark

type lagMark struct {
	base core.Offset // records in [base, end) were stored exactly at this time
	end  core.Offset
	at   int64 // monotonic; negative if before the clock started
}

// observe records that the high watermark is now at end.
func (l *LagMarks) observe(end core.Offset, now int64) {
	n := len(*l)
	for n > 0 && (*l)[n-1].end > end { // the log was truncated
		n--
	}
	if *l = (*l)[:n]; n > 0 && (*l)[n-1].end == end {
		return
	}
	l.insert(n, lagMark{end, end, now}, now)
}

// learn records when [base, end) was stored, according to the log.
func (l *LagMarks) learn(base, end core.Offset, at, now int64) {
	i := l.indexAfter(base)
	if i == len(*l) { // truncated meanwhile, or not visible yet
		return
	}
	at = min(at, (*l)[i].at)
	if i > 0 {
		at = max(at, (*l)[i-1].at)
	}
	if (*l)[i].end <= end { // an existing mark falls within the batch
		if (*l)[i].base > base {
			(*l)[i].base, (*l)[i].at = base, at
		}
		return
	}
	l.insert(i, lagMark{base, end, at}, now)
}

func (l *LagMarks) insert(i int, mark lagMark, now int64) {
	*l = slices.Insert(*l, i, mark)
	if len(*l) > lagMarksMax {
		l.thin(now)
	}
}

// thin drops the mark whose removal leaves the smallest gap relative to its age. The first and last
// marks stay, because they date the oldest and the newest records.
func (l *LagMarks) thin(now int64) {
	least, index := 0.0, -1
	for i := 1; i < len(*l)-1; i++ {
		gap, age := (*l)[i+1].at-(*l)[i-1].at, max(now-(*l)[i+1].at, lagErrorMax*lagErrorDivisor)
		if part := float64(gap) / float64(age); index < 0 || part < least {
			least, index = part, i
		}
	}
	*l = slices.Delete(*l, index, index+1)
}

// trim drops the marks that are not needed to date the records at or after the given offset.
func (l *LagMarks) trim(oldest core.Offset) {
	if n := l.indexAfter(oldest) - 1; n > 0 { // keep the previous mark, which bounds the error
		*l = slices.Delete(*l, 0, n)
	}
}

// indexAfter returns the index of the first mark whose end is after offset, or len(l).
func (l LagMarks) indexAfter(offset core.Offset) int {
	return sort.Search(len(l), func(i int) bool { return l[i].end > offset })
}

// age returns the minimum age of the record at an offset, and whether it could be much older.
func (l LagMarks) age(offset core.Offset, now int64) (age int64, imprecise bool) {
	i := l.indexAfter(offset)
	if i == len(l) {
		return 0, false
	}
	age = now - l[i].at
	switch {
	case offset >= l[i].base:
		return age, false
	case i == 0:
		return age, true
	}
	return age, l[i].at-l[i-1].at > max(lagErrorMax, age/lagErrorDivisor)
}
