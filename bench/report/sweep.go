package report

import (
	"fmt"
	"io"
	"text/tabwriter"
)

// Step is one rate of a sweep.
type Step struct {
	Offered  float64 `json:"offered"`  // records per second
	Seconds  float64 `json:"seconds"`  // duration of the step
	Achieved float64 `json:"achieved"` // fraction of the offered rate that was achieved
	Good     bool    `json:"good"`
	Why      string  `json:"why,omitempty"` // the reason for a failure
	Result   *Result `json:"result"`
}

// Sweep is a series of rates, and the highest one that passed.
type Sweep struct {
	Knee float64 `json:"knee_records_per_second"` // 0 if none passed
	// minimum fraction that a step must achieve
	AchievedMin float64 `json:"achieved_min"`
	P99Max      float64 `json:"p99_max_ms"` // p99 limit for a step
	// how long a rate must be sustained to count as the saturation point
	StepSeconds float64 `json:"step_seconds"`
	// a higher rate would not have fit on the disk, so the saturation point may be higher
	Omitted bool `json:"omitted_for_room"`
	// in the order in which they were tried
	Steps       []Step      `json:"steps"`
	Environment Environment `json:"environment"`
}

// Judge adds the result of a step, and reports whether it passed. Only a full-length step can set
// the saturation point.
func (s *Sweep) Judge(offered, seconds float64, result *Result) *Step {
	step := Step{Offered: offered, Seconds: seconds, Result: result, Good: true}
	// A run that outlasted its step did not sustain the rate.
	step.Achieved = float64(result.Records) / (offered * max(seconds, result.Seconds))
	switch {
	case step.Achieved < s.AchievedMin:
		step.Good, step.Why = false, fmt.Sprintf("achieved only %.1f%%", 100*step.Achieved)
	case result.Latency == nil:
		step.Good, step.Why = false, "no latency"
	case result.Latency.P99 >= s.P99Max:
		step.Good, step.Why = false, "p99 of "+millis(result.Latency.P99)+" ms"
	}
	if !step.Good && result.Limited != nil {
		step.Why += ", limited by " + result.Limited.cause()
	}
	s.Steps = append(s.Steps, step)
	if step.Good && seconds >= s.StepSeconds {
		s.Knee = max(s.Knee, offered)
	}
	return &s.Steps[len(s.Steps)-1]
}

// Omit adds a rate that was skipped because its data would not fit on the disk.
func (s *Sweep) Omit(offered, seconds float64, why string) {
	s.Omitted = true
	s.Steps = append(s.Steps, Step{Offered: offered, Seconds: seconds, Why: why,
		Result: new(Result)})
}

// Public returns the sweep without host names, paths and addresses, for publication.
func (s *Sweep) Public(command string) *Sweep {
	public := *s
	public.Environment = s.Environment.Public(command)
	public.Steps = nil
	for _, step := range s.Steps {
		result := *step.Result
		result.Environment = result.Environment.Public(command)
		step.Result = &result
		public.Steps = append(public.Steps, step)
	}
	return &public
}

// WriteJSON writes the sweep as one object.
func (s *Sweep) WriteJSON(w io.Writer) error { return writeJSON(w, s) }

// WriteTable prints the steps in their order.
func (s *Sweep) WriteTable(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t,
		"offered/s\tseconds\tachieved/s\tachieved\tMB/s\tp50 ms\tp99 ms\tp99.9 ms\tp99.99 ms\t  ")
	for i := range s.Steps {
		step := &s.Steps[i]
		l := step.Result.Latency
		if l == nil {
			l = new(Latency)
		}
		verdict := "passed"
		if !step.Good {
			verdict = step.Why
		}
		fmt.Fprintf(t, "%s\t%g\t%s\t%.1f%%\t%.1f\t%s\t%s\t%s\t%s\t  %s\n",
			Grouped(int64(step.Offered)), step.Seconds, Grouped(int64(step.Offered*step.Achieved)),
			100*step.Achieved,
			step.Result.MegabytesPerSecond, millis(l.P50), millis(l.P99), millis(l.P999),
			millis(l.P9999), verdict)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	knee := "no rate passed"
	if s.Knee > 0 {
		knee = fmt.Sprintf("saturation point: %s records/s", Grouped(int64(s.Knee)))
	}
	if s.Omitted {
		knee += " or more (higher rates do not fit on the disk)"
	}
	_, err := fmt.Fprintf(w,
		"%s; to pass, a step must achieve %.0f%% of the offered rate with p99 under %s ms for %g s\n", knee,
		100*s.AchievedMin, millis(s.P99Max), s.StepSeconds)
	return err
}
