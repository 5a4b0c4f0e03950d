package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
)

const dateLayout = "January 2, 2006"

// coveredBySetup returns the reports of a part that have the same date, build and machine as its first
// report. It returns nil if the part's setup block can't be written.
func (r *results) coveredBySetup(part []block) (covered []*report.Comparison) {
	if !r.has(part[0]) {
		return nil
	}
	for _, b := range part {
		for name := range strings.FieldsSeq(b.reports) {
			c := r.found[name]
			if c == nil || slices.Contains(covered, c) {
				continue
			}
			if covered == nil || measuredOn(c.Environment) == measuredOn(covered[0].Environment) {
				covered = append(covered, c)
			}
		}
	}
	return covered
}

// setupBlock states the date, build, machine and runs of a part's tables.
func setupBlock(r *results) string {
	var runs, seconds []float64
	var environments []report.Environment
	for _, c := range r.covered {
		runs, seconds = append(runs, float64(c.Runs)), append(seconds, c.Duration)
		environments = append(environments, c.Environment)
	}
	env := environments[0]
	return fmt.Sprintf("- **Version:** PulseMQ %s, measured on %s\n- **Machine:** %s, %d cores, %.0f GiB of memory, %s, %s\n"+
		"- **Runs:** %s per figure. Timed runs last %s s.%s",
		env.Version, env.Time.Format(dateLayout), env.CPUModel, env.Cores, float64(env.Memory)/(1<<30), env.Kernel,
		env.FileSystem, rangeOf(runs), rangeOf(seconds), report.StealNote(environments...))
}

func mainSetupBlock(r *results) string {
	return setupBlock(r) + "\n- **Disk driver:** " + r.diskDriver()
}

// rangeOf formats the range of a setting. It ignores zeros, which come from reports without that setting.
func rangeOf(values []float64) string {
	high := slices.Max(values)
	low := high
	for _, v := range values {
		if v > 0 {
			low = min(low, v)
		}
	}
	if number(low) == number(high) {
		return number(high)
	}
	return number(low) + " to " + number(high)
}

// diskDriver describes the driver that a broker with default settings chose.
func (r *results) diskDriver() string {
	name := map[string]string{"uring": "io_uring", "posix": "worker threads"}[r.peers.Environment.DiskDriver]
	if name == "" {
		r.err = errors.Join(r.err, errors.New("peers.json doesn't name the disk driver; run bench/publish peers"))
	}
	return name
}

// measuredApart states a report's date, build and machine, unless its setup block already does.
func (r *results) measuredApart(env report.Environment) string {
	if r.covered != nil && measuredOn(env) == measuredOn(r.covered[0].Environment) {
		return ""
	}
	return measuredOn(env) + report.StealNote(env)
}

func measuredOn(env report.Environment) string {
	return fmt.Sprintf("Measured on %s, with PulseMQ %s on %d cores (%s).", env.Time.Format(dateLayout),
		env.Version, env.Cores, env.CPUModel)
}

// footnote follows a table. It has the versions of the other brokers, and the result of measuredApart.
func (r *results) footnote(c *report.Comparison, versions ...string) string {
	text := "\n\n"
	if len(versions) > 0 {
		text += "Compared with " + strings.Join(versions, ", ") + ". "
	}
	return text + r.measuredApart(c.Environment)
}
