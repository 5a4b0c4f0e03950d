package report

import (
	"strings"
	"testing"
)

func TestDriftFindsTrendsAndIgnoresWarmupAndSpikes(t *testing.T) {
	level := []float64{1, 1, 1, 1, 1, 1, 1, 1, 1, 1}
	for _, c := range []struct {
		name        string
		p99, memory []float64 // in units of 5 ms and 100 MB
		want        string
	}{
		{"level", level, level, ""},
		{"caches fill at first", level, []float64{0.2, 1, 1, 1, 1, 1, 1, 1, 1, 1}, ""},
		{"one slow step", []float64{1, 1, 1, 1, 1, 1, 1, 1, 1, 50}, level, ""},
		{"growing latency", []float64{1, 1, 1, 1, 2, 2, 3, 3, 4, 4}, level, "p99 grew from 5.000 to 20.00 ms"},
		{"a leak", level, []float64{1, 1, 1.1, 1.2, 1.3, 1.4, 1.5, 1.6, 1.7, 1.8}, "memory grew from 110.0 to 170.0 MB"},
	} {
		var soak Ladder
		for i := range c.p99 {
			soak.Steps = append(soak.Steps, LadderStep{Broker: &Result{Latency: &Latency{P50: 1, P99: 5 * c.p99[i]},
				Usage: Usage{BrokerResources: &Resources{Resident: int64(c.memory[i] * 100e6)}}}})
		}
		if err := soak.Drift(); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}
