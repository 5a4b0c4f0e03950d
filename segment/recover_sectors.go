package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// Recovery fails at an unreadable block, and the log stays closed. Each failed attempt to reopen it also checks all
// the segments that recovery scans. Their bad sectors, and those of other logs, are thus confirmed in the same 20
// seconds, and the next attempt skips them.

// sectorChecksMax limits how long OpenLog waits for a verdict while the unreadable holes keep changing.
const sectorChecksMax = 60

// segmentScan is the part of a segment that recovery reads.
type segmentScan struct {
	path   string
	header format.FileHeader
	from   format.SealedPoint // zero for the first frame
}

// sectorWatches confirms the bad sectors of a log that can't be opened. Its maps are by path.
type sectorWatches struct {
	watches map[string]suspect.Watch
	bad     map[string]format.BadSectors // never changes, because a worker may be using it
}

// checkSectors returns the unreadable holes of the segments, by path. It finds none during an outage. It blocks.
func checkSectors(files core.FS, scans []segmentScan) map[string]format.SectorCheck {
	checks := make(map[string]format.SectorCheck)
	var sc format.Scanner
	defer sc.Release()
	for i := range scans {
		check, ok := scans[i].check(files, &sc)
		if !ok {
			return nil
		}
		if len(check.Holes) > 0 {
			checks[scans[i].path] = check
		}
	}
	return checks
}

// check looks for holes, and reports whether the rest of the file was readable.
func (s *segmentScan) check(files core.FS, sc *format.Scanner) (check format.SectorCheck, ok bool) {
	f, size, err := format.OpenSized(files, s.path)
	if err != nil {
		return check, false
	}
	defer f.Close()
	if !format.BlockReadable(f, 0) {
		return check, false // a scan would wait for hundreds of failed reads
	}
	if sc.OpenAs(f, size, &s.header); s.from.Position > 0 {
		sc.Seek(s.from)
	}
	sc.Skip = format.EverySector()
	err = sc.Scan(func(*format.FrameHeader, []byte) error { return nil })
	skipped := sc.Skipped()
	if err != nil || len(skipped) > 0 && !sc.FailsLocally() {
		return check, false
	}
	if check.Add(sc.Holes, skipped); sc.Torn {
		check.Add([]format.Hole{sc.Tail}, skipped)
	}
	return check, true
}

// observe records the result of checkSectors at a monotonic time, and reports whether a verdict is still to come.
func (w *sectorWatches) observe(checks map[string]format.SectorCheck, now int64) (undecided bool) {
	watches, bad := make(map[string]suspect.Watch), make(map[string]format.BadSectors)
	for path, check := range checks {
		watch := w.watches[path]
		proof := watch.Fail(now, check.Ranges()...)
		watches[path], bad[path], undecided = watch, check.Confirm(proof), undecided || !proof.Proven()
	}
	w.watches, w.bad = watches, bad
	return undecided
}

// awaitSectors checks a log that has failed to open, until its bad sectors are confirmed or gone. It blocks, and
// reports whether another attempt is worthwhile.
func (s *Store) awaitSectors(q *LogRequest) bool {
	if s.options.Sleep == nil || len(q.scans) == 0 {
		return false
	}
	var w sectorWatches
	for i := 0; i < sectorChecksMax && w.observe(checkSectors(s.ports.FS, q.scans), s.ports.Clock.Monotonic()); i++ {
		if i == 0 {
			s.log.Error("a disk read failed; will retry", "log", q.Identity.String(), "error", q.Err)
		}
		s.options.Sleep(suspect.RereadNanos)
	}
	q.badSectors = w.bad
	return true
}

// scansToCheck returns the segments to check for bad sectors after recovery has failed.
func (r *recovery) scansToCheck(err error) (scans []segmentScan) {
	if !errors.Is(err, format.ErrUnreadable) {
		return nil
	}
	for _, g := range r.toScan {
		scans = append(scans, segmentScan{path: g.path, header: g.header, from: r.scanStart(g)})
	}
	return scans
}
