package main

import (
	"testing"

	"github.com/pulsemq/pulsemq/bench/report"
)

func TestTailNeedsEnoughSamplesInEveryRun(t *testing.T) {
	for fewest, want := range map[float64]string{tailSamplesMin: "7 (7 to 7)", tailSamplesMin - 1: tooFewSamples} {
		d := newSeries(t, 3).driver
		d.report.Runs, d.report.Duration = 3, 2
		for _, samples := range []float64{3 * tailSamplesMin, fewest, 2 * tailSamplesMin} {
			d.recordTail("suite", "p99.9", 7, samples)
			d.record("table", "p99.9", report.UnitMillis, 7)
			d.record("table", figureRate, report.UnitRecords, samples*100/2) // in batches of 100, for 2 seconds
		}
		suite, table := recordedTail(d.report, "suite", "p99.9"), new(results).tableTail(d.report, "table", figureRate, 100)
		if suite != want || table != want {
			t.Errorf("with %g samples, a suite has %q and pulsebench has %q, want %q", fewest, suite, table, want)
		}
	}
}
