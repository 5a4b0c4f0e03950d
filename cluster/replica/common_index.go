package replica

import (
	"sort"

	"github.com/pulsemq/pulsemq/core"
)

// lastCommonIndex returns the last index at which this log matches another replica's log, as
// described by that replica's response. It returns 0 if the logs share none of the terms that the
// response lists.
//
// Within one term, each log holds a prefix of the entries that the term's leader wrote. The logs
// therefore match up to the end of the shorter prefix in the newest term that they share.
func lastCommonIndex(log Log, a *response) core.Index {
	starts, last := log.TermStarts(), log.Last().Index
	end := a.last.Index
	for _, theirs := range a.starts[:a.count] {
		i := sort.Search(len(starts), func(i int) bool { return starts[i].Term >= theirs.Term })
		if i < len(starts) && starts[i].Term == theirs.Term {
			if i+1 < len(starts) {
				last = starts[i+1].Index - 1 // the term ends there in this log
			}
			return min(end, last)
		}
		end = theirs.Index - 1
	}
	return 0
}
