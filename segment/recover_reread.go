package segment

import (
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// Recovery's decisions are final: it replays around missing entries, and writes after them. If durable entries look
// corrupt, it therefore fails before it has changed anything, and scans the log again until the loss is confirmed or
// gone (ADR 6). A torn tail is not durable, so it causes no wait.

const msgRereadingLog = "a log looks corrupt; rereading it before it opens"

var errUnconfirmedLoss = errors.New("some of its entries look corrupt, and are being read again")

// confirmLosses fails unless the loss of the durable entries that the scan has missed is proven.
func (r *recovery) confirmLosses() error {
	var missing []suspect.Range
	for _, d := range r.lost {
		missing = append(missing, suspect.Range{Start: int64(d.IndexFirst), End: int64(d.IndexNext)})
	}
	if r.expected <= r.durable {
		missing = append(missing, suspect.Range{Start: int64(r.expected), End: int64(r.durable + 1)})
	}
	for _, g := range r.blank { // a crash leaves only the last segment partly created
		if last := r.log.active(); last != nil && g.header.BaseOffset < last.header.BaseOffset {
			missing = append(missing, suspect.Range{Start: int64(g.header.BaseOffset)})
		}
	}
	if len(missing) == 0 || !r.mayHaveMisread() {
		r.proof = suspect.Declare()
		return nil
	}
	if r.proof = r.rereads.watch.Fail(r.rereads.now, missing...); !r.proof.Proven() {
		r.store.stats.Corruptions += uint64(r.headersWritten) // the next scan finds them intact
		return errUnconfirmedLoss
	}
	return nil
}

// mayHaveMisread reports whether wrong bytes from a segment could explain missing entries. Bad sectors and the
// journal's corruption have been confirmed before the scan.
func (r *recovery) mayHaveMisread() bool {
	if len(r.blank) > 0 {
		return true
	}
	if len(r.holes) > 0 {
		return slices.ContainsFunc(r.holes, func(h format.Hole) bool { return !errors.Is(h.Cause, format.ErrUnreadable) })
	}
	return len(r.toScan) > 0 && r.store.replay.Corruptions == 0 // zeros at the end of a file leave no hole
}

// logRereads is the state that the attempts to open one log share.
type logRereads struct {
	watch suspect.Watch
	now   int64 // of the current attempt
	stale bool  // the page cache may have wrong bytes from an earlier attempt
}

// rereadSuspectLogs opens the logs again whose loss is unconfirmed, all in the same 20 seconds. It blocks.
func (s *Store) rereadSuspectLogs(list []LogRequest) {
	var waiting []*LogRequest
	for i := range list {
		if q := &list[i]; errors.Is(q.Err, errUnconfirmedLoss) {
			s.log.Error(msgRereadingLog, "log", q.Identity.String())
			waiting = append(waiting, q)
		}
	}
	for rounds := (suspect.Rounds{Sleep: s.options.Sleep}); len(waiting) > 0 && rounds.Next(); {
		again := make([]LogRequest, len(waiting))
		for i, q := range waiting {
			s.replay.Partitions[q.Identity.Partition].OpenFailed = false
			s.forgetFailure(q.Identity)
			again[i] = LogRequest{Identity: q.Identity, Options: q.Options, Owner: q.Owner, badSectors: q.badSectors,
				rereads: logRereads{watch: q.rereads.watch, now: rounds.Now(), stale: true}}
		}
		s.openAll(again)
		for i, q := range waiting {
			*q = again[i]
		}
		waiting = slices.DeleteFunc(waiting, func(q *LogRequest) bool { return !errors.Is(q.Err, errUnconfirmedLoss) })
	}
}
