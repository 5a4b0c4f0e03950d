package report

import (
	"bytes"
	"encoding/xml"
	"io"
	"strings"
	"testing"
)

func TestChartsAreValidSVG(t *testing.T) {
	step := func(rate, p50, p99, p999 float64) Step {
		return Step{Offered: rate, Achieved: 1, Result: &Result{Latency: &Latency{P50: p50, P99: p99, P999: p999}}}
	}
	row := Row{Name: "a<b"}
	row.Add("ratio", UnitShare, []float64{0.4, 0.5, 0.6})
	for want, write := range map[string]func(io.Writer) error{
		"p99 limit, 20 ms": (&Sweep{P99Max: 20}).WriteChart,
		"p99.9":            (&Sweep{P99Max: 1e-6, Steps: []Step{step(0, 0, 0, 1e-9), step(1e9, 1, 1e5, 1e12)}}).WriteChart,
		"saturation, 40,000 records/s": (&Sweep{P99Max: 20, Knee: 40_000,
			Steps: []Step{step(40_000, 1, 18, 30), step(10_000, 0.5, 2, 4), {Result: new(Result)}}}).WriteChart,
		"Ratio to the baseline": new(Comparison).WriteChart,
		"a&lt;b, ratio: 0.50":   (&Comparison{Rows: []Row{row}}).WriteChart,
	} {
		var svg bytes.Buffer
		if err := write(&svg); err != nil {
			t.Fatalf("%s: %v", want, err)
		}
		text := svg.String()
		if err := xml.Unmarshal(svg.Bytes(), new(struct{})); err != nil || !strings.Contains(text, want) ||
			strings.Contains(text, "NaN") || strings.Contains(text, "Inf") {
			t.Errorf("want valid SVG that contains %q, got %v and\n%s", want, err, text)
		}
	}
}
