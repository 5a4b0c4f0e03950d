package report

import (
	"cmp"
	"fmt"
	"image/color"
	"io"
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/plotutil"
	"gonum.org/v1/plot/vg"
)

// latencyLowest is the smallest latency that a logarithmic axis shows, in milliseconds.
const latencyLowest = 0.01

// WriteChart draws the steps' latencies by their throughput, as SVG.
func (s *Sweep) WriteChart(w io.Writer) error {
	p := newPlot("Latency by throughput", "achieved records/s")
	p.Y.Label.Text = "latency in ms, from the scheduled send time"
	p.Y.Scale, p.Y.Tick.Marker = plot.LogScale{}, plot.LogTicks{Prec: -1}
	p.Y.Min, p.Y.Max = s.P99Max/2, s.P99Max*2
	var lines [3]plotter.XYs
	for _, step := range s.Steps {
		l, load := step.Result.Latency, &step.Result.Workload
		if l == nil {
			continue
		}
		p.Title.Text = fmt.Sprintf("Latency by throughput: %d B x %.0f per batch, %d partitions, %s",
			load.RecordBytes, load.BatchRecords, load.Partitions, load.Durability)
		for i, ms := range []float64{l.P50, l.P99, l.P999} {
			lines[i] = append(lines[i], plotter.XY{X: step.Offered * step.Achieved, Y: max(ms, latencyLowest)})
		}
	}
	for _, line := range lines {
		slices.SortFunc(line, func(a, b plotter.XY) int { return cmp.Compare(a.X, b.X) })
	}
	if err := plotutil.AddLinePoints(p, "p50", lines[0], "p99", lines[1], "p99.9", lines[2]); err != nil {
		return err
	}
	addMark(p, fmt.Sprintf("p99 limit, %g ms", s.P99Max), 1, plotter.XYs{{Y: s.P99Max}, {X: p.X.Max, Y: s.P99Max}})
	if s.Knee > 0 {
		addMark(p, "saturation, "+Grouped(int64(s.Knee))+" records/s", 2,
			plotter.XYs{{X: s.Knee, Y: p.Y.Min}, {X: s.Knee, Y: p.Y.Max}})
	}
	return writeSVG(w, p, 450)
}

// WriteChart draws the latencies of the sustained steps by their rate, as SVG.
func (l *Ladder) WriteChart(w io.Writer) error {
	p := newPlot("Latency by load, durability sync", "records/s")
	p.Y.Label.Text = "latency in ms, from the scheduled send time"
	p.X.Scale, p.X.Tick.Marker = plot.LogScale{}, plot.LogTicks{Prec: -1}
	p.Y.Scale, p.Y.Tick.Marker = plot.LogScale{}, plot.LogTicks{Prec: -1}
	p.X.Min, p.X.Max, p.Y.Min, p.Y.Max = l.Steps[0].Offered/2, l.Steps[0].Offered*2, 0.1, 100
	var lines [5]plotter.XYs
	for _, s := range l.Steps {
		if s.Sustained() && s.Disk != nil {
			broker := s.Broker.Latency
			for i, ms := range []float64{broker.P999, broker.P99, broker.P50, s.NoOp.Latency.P99, s.Disk.P99} {
				lines[i] = append(lines[i], plotter.XY{X: s.Offered, Y: max(ms, latencyLowest)})
			}
		}
	}
	if err := plotutil.AddLinePoints(p, "p99.9", lines[0], "p99", lines[1], "p50", lines[2],
		"no-op server, p99", lines[3], "raw disk, p99", lines[4]); err != nil {
		return err
	}
	p.X.Max *= 2 // room for the last label
	return writeSVG(w, p, 450)
}

// WriteChart draws every ratio as a bar with its range, as SVG.
func (c *Comparison) WriteChart(w io.Writer) error {
	p := newPlot("Ratio to the baseline in the same run", "ratio (bar: median; line: range)")
	var names []string
	var medians plotter.Values
	var ranges struct {
		plotter.XYs
		plotter.XErrors
	}
	for _, row := range slices.Backward(c.Rows) { // the first bar is at the bottom
		for _, f := range slices.Backward(row.Figures) {
			if f.Unit == UnitShare && len(f.Values) > 0 {
				ranges.XYs = append(ranges.XYs, plotter.XY{X: f.Median, Y: float64(len(names))})
				ranges.XErrors = append(ranges.XErrors, struct{ Low, High float64 }{f.Median - f.Low, f.High - f.Median})
				names = append(names, fmt.Sprintf("%s, %s: %.2f", row.Name, f.label(), f.Median))
				medians = append(medians, f.Median)
			}
		}
	}
	if len(names) > 0 {
		bars, barsErr := plotter.NewBarChart(medians, 14)
		whiskers, whiskersErr := plotter.NewXErrorBars(ranges)
		if err := cmp.Or(barsErr, whiskersErr); err != nil {
			return err
		}
		bars.Horizontal, bars.Color, bars.LineStyle.Width = true, plotutil.Color(2), 0
		p.Add(bars, whiskers)
		p.NominalY(names...)
	}
	return writeSVG(w, p, vg.Length(80+24*len(names)))
}

func newPlot(title, xLabel string) *plot.Plot {
	// A viewer that lacks the font substitutes its own. Laying out for a wide one leaves room for any.
	plot.DefaultFont.Variant = "Mono"
	p := plot.New()
	p.Title.Text, p.X.Label.Text, p.X.Min, p.X.Max = title, xLabel, 0, 1
	p.Legend.Top, p.Legend.Left, p.Legend.Padding = true, true, 5
	grid := plotter.NewGrid()
	grid.Horizontal.Color, grid.Vertical.Color = color.Gray{Y: 225}, color.Gray{Y: 225}
	p.Add(grid)
	return p
}

// addMark adds a black reference line with one of plotutil's dash patterns.
func addMark(p *plot.Plot, name string, dashes int, ends plotter.XYs) {
	line := &plotter.Line{XYs: ends, LineStyle: plotter.DefaultLineStyle}
	line.Dashes = plotutil.Dashes(dashes)
	p.Add(line)
	p.Legend.Add(name, line)
}

func writeSVG(w io.Writer, p *plot.Plot, height vg.Length) error {
	p.X.Max *= 1.05
	svg, err := p.WriterTo(800, height, "svg")
	if err == nil {
		_, err = svg.WriteTo(w)
	}
	return err
}
