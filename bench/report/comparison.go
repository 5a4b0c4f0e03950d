package report

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Row is the result of one workload.
type Row struct {
	Name     string   `json:"name"`
	Workload string   `json:"workload"`          // description
	Commands []string `json:"commands"`          // that reproduce the broker's runs
	Skipped  string   `json:"skipped,omitempty"` // why there is no result
	Figures  []Figure `json:"figures"`
	Notes    []string `json:"notes,omitempty"` // caveats
	Seconds  float64  `json:"seconds"`         // time taken by the row

	// Warmup holds the figures of the load before the runs. No ratio, threshold or chart uses them.
	Warmup []Figure `json:"warmup,omitempty"`
}

// Add adds one value per run to a figure, and creates the figure if the row lacks it.
func (r *Row) Add(what, unit string, values []float64) {
	if f := r.Figure(what); f != nil {
		*f = NewFigure(what, unit, append(f.Values, values...), f.Floor)
	} else {
		r.Figures = append(r.Figures, NewFigure(what, unit, values, nil))
	}
}

// Record adds the value of one run to a figure.
func (r *Row) Record(what, unit string, value float64) { r.Add(what, unit, []float64{value}) }

// Clone returns a copy that is not affected by the values that are recorded in r later.
func (r *Row) Clone() Row {
	clone := *r
	clone.Figures, clone.Warmup = slices.Clone(r.Figures), slices.Clone(r.Warmup)
	return clone
}

// Latest describes the last value of the row's first figures, for a progress message.
func (r *Row) Latest() string {
	var parts []string
	for _, f := range r.Figures[:min(len(r.Figures), 4)] {
		parts = append(parts, f.label()+": "+amount(f.Values[len(f.Values)-1], f.Unit)+" "+f.Unit)
	}
	return strings.Join(parts, "; ")
}

// Figure returns the figure with a name, or nil.
func (r *Row) Figure(what string) *Figure {
	for i := range r.Figures {
		if r.Figures[i].What == what {
			return &r.Figures[i]
		}
	}
	return nil
}

// Comparison is a table of rows that were measured in one invocation.
type Comparison struct {
	Title       string      `json:"title"`
	Runs        int         `json:"runs"` // of each row
	Duration    float64     `json:"seconds_of_each_run"`
	Rows        []Row       `json:"rows"`
	Environment Environment `json:"environment"`

	// BrokerArguments are the broker's arguments, except for its addresses and data directory.
	BrokerArguments []string `json:"broker_arguments"`
}

// NewComparison returns an empty comparison.
func NewComparison(title string, runs int, each time.Duration,
	environment Environment) *Comparison {
	return &Comparison{Title: title, Runs: runs, Duration: each.Seconds(), Environment: environment}
}

// Row returns the row with a name, and adds it if it is missing. The result is valid until another
// row is added.
func (c *Comparison) Row(name string) *Row {
	at := slices.IndexFunc(c.Rows, func(r Row) bool { return r.Name == name })
	if at < 0 {
		at, c.Rows = len(c.Rows), append(c.Rows, Row{Name: name})
	}
	return &c.Rows[at]
}

// MissedThresholds returns an error that lists the figures that miss their regression thresholds.
func (c *Comparison) MissedThresholds() error {
	var missed []error
	for _, row := range c.Rows {
		for _, f := range row.Figures {
			if f.Held != nil && !*f.Held {
				missed = append(missed, fmt.Errorf("row %s: %s is %s, but must be %s", row.Name, f.label(), f.value(),
					f.Floor.Text(f.Unit)))
			}
		}
	}
	return errors.Join(missed...)
}

// WriteJSON writes the table as one object.
func (c *Comparison) WriteJSON(w io.Writer) error { return writeJSON(w, c) }

// WriteTable prints the comparison as a text table.
func (c *Comparison) WriteTable(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "workload\tfigure\tmedian of %d\trange\tregression threshold\t\n", c.Runs)
	for i := range c.Rows {
		row := &c.Rows[i]
		name := row.Name
		if row.Skipped != "" {
			fmt.Fprintf(t, "%s\tnot measured: %s\t\t\t\t\n", name, firstLine(row.Skipped))
		}
		for _, f := range row.printedFigures() {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", name, f.label(), f.value(), f.spread(),
				f.Floor.Text(f.Unit), f.verdict())
			name = ""
		}
	}
	return t.Flush()
}

// firstLine shortens a text to fit in a table cell.
func firstLine(text string) string {
	text, _, _ = strings.Cut(text, "\n")
	return text
}
