package main

import "github.com/pulsemq/pulsemq/bench/report"

// tailSamplesMin is the number of latencies that a run needs for a p99.9. Ten of them are above it.
const tailSamplesMin = 10_000

// tooFewSamples replaces a p99.9 that a handful of messages would decide.
const tooFewSamples = "too few samples"

// recordTail records a run's p99.9 in milliseconds, if the run has enough samples.
func (d *driver) recordTail(row, figure string, p999, samples float64) {
	if samples >= tailSamplesMin {
		d.record(row, figure, report.UnitMillis, p999)
	}
}

// recordedTail formats a figure of recordTail, if every run has it.
func recordedTail(c *report.Comparison, row, figure string) string {
	if f := findFigure(c, row, figure); f != nil && len(f.Values) >= c.Runs {
		return spread(*f)
	}
	return tooFewSamples
}

// tableTail formats a p99.9 of pulsebench, which records it for any number of samples. Each request is a
// sample, and rate is the name of the row's figure for messages per second.
func (r *results) tableTail(c *report.Comparison, row, rate string, messagesPerRequest float64) string {
	if r.figureOf(c, row, rate).Low*c.Duration/messagesPerRequest < tailSamplesMin {
		return tooFewSamples
	}
	return spread(r.figureOf(c, row, "p99.9"))
}

// latencyTail formats the p99.9 of a single run.
func latencyTail(l *report.Latency) string {
	if l.Count < tailSamplesMin {
		return tooFewSamples
	}
	return number(l.P999)
}
