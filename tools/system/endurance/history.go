package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// A track has the samples of one measure for one subject, such as a node.
type track struct {
	*measure
	subject string
	points  []point
}

type history []*track

func (h history) find(subject string, m *measure) *track {
	if i := slices.IndexFunc(h, func(t *track) bool { return t.subject == subject && t.name == m.name }); i >= 0 {
		return h[i]
	}
	return nil
}

// add records a sample. NaN stands for a failed one, so that a measure that never works fails the run.
func (h *history) add(subject string, m *measure, p point) {
	t := h.find(subject, m)
	if t == nil {
		t = &track{measure: m, subject: subject}
		*h = append(*h, t)
	}
	if !math.IsNaN(p.value) {
		t.points = append(t.points, p)
	}
}

func format(value float64) string { return strconv.FormatFloat(math.Round(value*100)/100, 'f', -1, 64) }

// cell formats the newest value, if it is no older than since.
func (t *track) cell(since time.Duration) string {
	if t == nil || len(t.points) == 0 || t.points[len(t.points)-1].at < since {
		return "-"
	}
	return format(t.points[len(t.points)-1].value)
}

// print writes one sample: a table of the processes, and a line for each other subject.
func (h history) print(to io.Writer, at time.Duration, servers []server, others ...string) {
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprint(w, "\n", at.Round(time.Second))
	for _, m := range columns {
		fmt.Fprint(w, "\t", m.name)
	}
	for _, s := range servers {
		fmt.Fprint(w, "\n", s.name)
		for _, m := range columns {
			fmt.Fprint(w, "\t", h.find(s.name, m).cell(at))
		}
	}
	fmt.Fprintln(w)
	for _, subject := range others {
		var cells []string
		for _, t := range h {
			if t.subject == subject {
				cells = append(cells, t.cell(at)+" "+t.name)
			}
		}
		fmt.Fprintf(w, "%s: %s\n", subject, strings.Join(cells, ", "))
	}
}

// report writes every verdict, and returns an error unless all measures have been judged and have passed.
func (h history) report(to io.Writer, duration time.Duration) error {
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprintln(w, "\nSUBJECT\tMEASURE\tFLOORS\tLAST\tVERDICT")
	verdicts := map[string]int{}
	slices.SortStableFunc(h, func(a, b *track) int { return cmp.Compare(a.subject, b.subject) })
	for _, t := range h {
		windows, verdict := t.judge(t.points, duration)
		var floors []string
		for _, values := range windows {
			if len(values) > 0 {
				floors = append(floors, format(floor(values)))
			}
		}
		verdicts[verdict]++
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", t.subject, t.name, strings.Join(floors, " "), t.cell(0), verdict)
	}
	if len(h) > 0 && verdicts[passed] == len(h) {
		return nil
	}
	return fmt.Errorf("%d measures failed, %d passed, and %d need a longer run",
		len(h)-verdicts[passed]-verdicts[tooShort], verdicts[passed], verdicts[tooShort])
}
