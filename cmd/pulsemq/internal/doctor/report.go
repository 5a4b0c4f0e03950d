// Package doctor checks whether a Linux host suits a broker's configuration, for pulsemq doctor.
//
// Run collects facts about the host and measures its disk. The checks turn those facts, and the
// files in /proc and /sys, into advice.
package doctor

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// Status is the outcome of a check.
type Status string

// The statuses appear in the JSON output.
const (
	OK      Status = "ok"
	Skipped Status = "skipped" // the check does not apply, or the host does not reveal the answer
	Warning Status = "warning" // the broker works, but is slower or more fragile than it could be
	Failed  Status = "failed"  // the broker would not start, be killed, or lose acknowledged data
)

// Check is the result of one check.
type Check struct {
	Name   string `json:"name"`
	Status Status `json:"status"`
	Detail string `json:"detail"`
	Advice string `json:"advice,omitempty"`
}

// Report is the result of all checks.
type Report struct {
	Checks []Check    `json:"checks"`
	Disk   *DiskSpeed `json:"disk,omitempty"` // nil if the disk was not measured
}

// DiskSpeed is what was measured in the data directory.
type DiskSpeed struct {
	FsyncP50Millis          float64 `json:"fsync_p50_ms"`
	FsyncMaxMillis          float64 `json:"fsync_max_ms"`
	WriteMegabytesPerSecond float64 `json:"write_megabytes_per_second"`
}

// Has reports whether any check has the status.
func (r *Report) Has(status Status) bool {
	return slices.ContainsFunc(r.Checks, func(c Check) bool { return c.Status == status })
}

// WriteText writes one line per check, followed by its advice.
func (r *Report) WriteText(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, c := range r.Checks {
		fmt.Fprintf(t, "%s\t%s\t%s\n", c.Status, c.Name, c.Detail)
		if c.Advice != "" {
			fmt.Fprintf(t, "\t\t%s\n", c.Advice)
		}
	}
	return t.Flush()
}
