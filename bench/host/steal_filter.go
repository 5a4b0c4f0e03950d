package host

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
)

const (
	stealAttemptsMax = 3

	// stealRunMin is the shortest run that is checked, because steal time advances in steps of 10 ms.
	stealRunMin = 500 * time.Millisecond
)

// A StealFilter repeats the runs in which a hypervisor took too much of the machine's CPU time. The
// zero value repeats nothing.
type StealFilter struct {
	// Meter starts a measurement. The function that it returns gives the share of steal time since then.
	Meter func() (share func() float64)
	// Counts is nil until a run has been checked.
	Counts *report.StealCounts

	share func() float64
}

// NewStealFilter returns a filter for this machine, or the zero value if it doesn't report steal time.
func NewStealFilter() StealFilter {
	stat, _ := os.ReadFile("/proc/stat")
	cores := strings.Count(string(stat), "\ncpu") // steal time includes the cores that this process can't use
	if _, err := Stolen(); err != nil || cores == 0 {
		return StealFilter{}
	}
	return StealFilter{Meter: func() func() float64 {
		began := time.Now()
		before, _ := Stolen()
		return func() float64 {
			after, _ := Stolen()
			return stealShare(after-before, time.Since(began), cores)
		}
	}}
}

func stealShare(stolen, elapsed time.Duration, cores int) float64 {
	if elapsed < stealRunMin {
		return 0
	}
	return stolen.Seconds() / elapsed.Seconds() / float64(cores)
}

// Do calls run up to stealAttemptsMax times, until its steal time is low enough. Each call must replace
// the results of the previous one. A run that fails is never repeated.
func (f *StealFilter) Do(log io.Writer, run func() error) error {
	if f.Meter == nil {
		return run()
	}
	if f.Counts == nil {
		f.Counts = new(report.StealCounts)
	}
	for attempt := 1; ; attempt++ {
		f.share = f.Meter()
		err := run()
		share := f.share()
		if err != nil || share <= report.StealShareMax {
			return err
		}
		if attempt == stealAttemptsMax {
			f.Counts.Kept++
			fmt.Fprintf(log, "keeping a run with %.0f%% steal time after %d attempts\n", 100*share, attempt)
			return nil
		}
		f.Counts.Discarded++
		fmt.Fprintf(log, "discarding and repeating a run with %.0f%% steal time\n", 100*share)
	}
}

// EndSetup leaves the current run's time so far out of the check. An idle machine has little steal
// time, so a long setup would hide that of the load.
func (f *StealFilter) EndSetup() {
	if f.Meter != nil {
		f.share = f.Meter()
	}
}
