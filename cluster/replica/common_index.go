package replica

import (
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// lastCommonIndex returns the last index that this log shares with the log described by a response,
// or 0 if there is none within the terms it lists. Within a term, both logs hold a prefix of that
// leader's entries, so they diverge where the shorter prefix ends in the newest term they share.
func lastCommonIndex(log Log, a *answer) core.Index {
	starts, last := log.TermStarts(), log.Last().Index
	end := a.last.Index
	for _, theirs := range a.starts[:a.count] {
		i := sort.Search(len(starts), func(i int) bool { return starts[i].Term >= theirs.Term })
		if i < len(starts) && starts[i].Term == theirs.Term {
			return min(end, termEnd(starts, i, last))
		}
		end = theirs.Index - 1
	}
	return 0
}

// termEnd returns the last index of a log's i-th term.
func termEnd(starts []format.EpochStart, i int, last core.Index) core.Index {
	if i+1 < len(starts) {
		return starts[i+1].Index - 1
	}
	return last
}
