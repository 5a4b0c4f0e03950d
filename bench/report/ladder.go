package report

import (
	"fmt"
	"io"
	"text/tabwriter"
)

// sustainedShare is the fraction of the offered rate that a step must achieve.
const sustainedShare = 0.99

// Ladder is a series of long runs at fixed rates.
type Ladder struct {
	Steps       []LadderStep `json:"steps"`
	Environment Environment  `json:"environment"`
}

// LadderStep is one run of a ladder or a soak test.
type LadderStep struct {
	Offered float64  `json:"offered"` // records per second
	Seconds float64  `json:"seconds"`
	Broker  *Result  `json:"broker"`
	Deleted int64    `json:"deleted_records"`           // by retention, since the topic was created
	Stored  int64    `json:"stored_bytes"`              // in the data directory at the end; 0 if unknown
	NoOp    *Result  `json:"no_op,omitempty"`           // the same load on the no-op server
	Disk    *Latency `json:"disk_latency_ms,omitempty"` // of writing one batch with fdatasync

	// A warmup runs at the offered rate, unless the previous step had the same rate.
	BrokerWarmup *Result `json:"broker_warmup,omitempty"`
	NoOpWarmup   *Result `json:"no_op_warmup,omitempty"`
}

// achieved returns the fraction of the offered rate that the broker handled.
func (s *LadderStep) achieved() float64 {
	return float64(s.Broker.Records) / (s.Offered * max(s.Seconds, s.Broker.Seconds))
}

// Sustained reports whether the broker kept up with the offered rate.
func (s *LadderStep) Sustained() bool { return s.achieved() >= sustainedShare }

// Verdict says whether the step was sustained, and whether pulsebench itself was the limit.
func (s *LadderStep) Verdict() string {
	verdict := "sustained"
	if !s.Sustained() {
		verdict = fmt.Sprintf("achieved only %.1f%%", 100*s.achieved())
	}
	if s.Broker.Limited != nil {
		verdict += ", limited by " + s.Broker.Limited.cause()
	}
	return verdict
}

// resident returns the broker's memory at the end of the step in megabytes, or 0 if it is unknown.
func (s *LadderStep) resident() float64 {
	if s.Broker.BrokerResources == nil {
		return 0
	}
	return float64(s.Broker.BrokerResources.Resident) / 1e6
}

// WriteJSON writes the ladder as one object.
func (l *Ladder) WriteJSON(w io.Writer) error { return writeJSON(w, l) }

// WriteTable prints each step, followed by its baselines and warmups.
func (l *Ladder) WriteTable(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "records/s\tbatch\t\tp50 ms\tp95 ms\tp99 ms\tp99.9 ms\tmax ms\tcores\tµs/record\tmemory MB\twritten MB/s\tstored MB\t  ")
	for _, s := range l.Steps {
		written := 0.0
		if r := s.Broker.BrokerResources; r != nil {
			written = float64(r.DiskWritten) / 1e6 / s.Seconds
		}
		fmt.Fprintf(t, "%s\t%.0f\tbroker\t%s\t%s\t%.0f\t%.1f\t%.0f\t  %s\n", Grouped(int64(s.Offered)), s.Broker.Workload.BatchRecords,
			latencyCells(s.Broker.Latency), cpuCells(s.Broker), s.resident(), written, float64(s.Stored)/1e6, s.Verdict())
		if s.NoOp != nil {
			fmt.Fprintf(t, "\t\tno-op server\t%s\t%s\t\t\t\t\n", latencyCells(s.NoOp.Latency), cpuCells(s.NoOp))
		}
		if s.Disk != nil {
			fmt.Fprintf(t, "\t\traw disk\t%s\t\t\t\t\t\t\n", latencyCells(s.Disk))
		}
		writeWarmup(t, "broker", s.BrokerWarmup)
		writeWarmup(t, "no-op", s.NoOpWarmup)
	}
	return t.Flush()
}

func writeWarmup(w io.Writer, server string, r *Result) {
	if r != nil {
		fmt.Fprintf(w, "\t\t%s warmup\t%s\t%s\t\t\t\t  achieved %s records/s\n", server, latencyCells(r.Latency), cpuCells(r),
			amount(r.RecordsPerSecond, UnitRecords))
	}
}

func latencyCells(l *Latency) string {
	if l == nil {
		return "\t\t\t\t"
	}
	return millis(l.P50) + "\t" + millis(l.P95) + "\t" + millis(l.P99) + "\t" + millis(l.P999) + "\t" + millis(l.Max)
}

func cpuCells(r *Result) string {
	return fmt.Sprintf("%.2f\t%.2f", r.BrokerCPUSeconds/max(r.Seconds, 1e-9), 1e6*r.BrokerCPUSeconds/float64(max(r.Records, 1)))
}
