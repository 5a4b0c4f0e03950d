package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// Result is the result of one invocation.
type Result struct {
	Time     time.Time `json:"time"`
	Machine  string    `json:"machine"`
	Files    string    `json:"file_system"`
	Versions string    `json:"versions"`
	Command  string    `json:"command"`
	Runs     int       `json:"runs"`
	Seconds  float64   `json:"seconds_of_each_run"`
	Contests []Table   `json:"contests"`
}

// Table is the result of one contest.
type Table struct {
	Name      string     `json:"name"`
	Workload  string     `json:"workload"`
	Standings []Standing `json:"standings"`
}

func newResult(s Settings, command string) *Result {
	return &Result{Time: time.Now().UTC().Truncate(time.Second), Machine: machine(),
		Files: fileSystem(s.Dir), Versions: versions(), Command: command,
		Runs: s.Runs, Seconds: s.Duration.Seconds()}
}

// machine describes the host, as far as the operating system reveals it.
func machine() string {
	model := "unknown CPU"
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(text)) {
			if name, value, found := strings.Cut(line, ":"); found &&
				strings.TrimSpace(name) == "model name" {
				model = strings.TrimSpace(value)
				break
			}
		}
	}
	release, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	// Drop the suffix, which may be a private build name.
	kernel, _, _ := strings.Cut(strings.TrimSpace(string(release)), "-")
	return fmt.Sprintf("%s, %d cores, %s %s %s", model, runtime.NumCPU(), runtime.GOOS, kernel,
		runtime.GOARCH)
}

// fileSystem returns the file system type of the longest mount point that contains a directory.
func fileSystem(dir string) string {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return unknown
	}
	mounts, _ := os.ReadFile("/proc/self/mounts")
	longest, kind := -1, unknown
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		if len(fields) < 3 {
			continue
		}
		point := fields[1]
		inside := dir == point || point == "/" || strings.HasPrefix(dir, point+"/")
		if inside && len(point) >= longest {
			longest, kind = len(point), fields[2]
		}
	}
	return kind
}

// unknown is shown for values that the operating system does not report.
const unknown = "unknown file system"

// WriteJSON writes everything as one object.
func (r *Result) WriteJSON(w io.Writer) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(r)
}

func (r *Result) add(table Table) {
	r.Contests = append(r.Contests, table)
	for _, s := range table.Standings {
		if !strings.Contains(r.Versions, s.Version) {
			r.Versions += ", " + s.Version
		}
	}
}

var heads = []string{"broker", "spread over", "messages/s", "range", "p50 / p99 / p99.9",
	"slowest second", "rejected", "PulseMQ ratio", "regression threshold", "measured"}

// published is the number of columns in the Markdown page, which omits the thresholds.
const published = 8

// columns returns a standing's cells, one for each of heads.
func (s *Standing) columns() []string {
	if s.Failed != "" {
		reason, _, _ := strings.Cut(s.Failed, "\n")
		cells := make([]string, len(heads))
		copy(cells, []string{s.Name, s.Detail, "failed: " + strings.ReplaceAll(reason, "|", "/")})
		return cells
	}
	latency, slowest, refused := "-", "-", ""
	if p50 := median(s.P50); p50 > 0 {
		latency = fmt.Sprintf("%.3f / %.2f / %.1f ms", p50, median(s.P99), median(s.P999))
	}
	if shares := s.slowestSeconds(); len(shares) > 0 {
		slowest = fmt.Sprintf("%.0f%%", 100*median(shares))
	}
	if s.Refused > 0 {
		refused = grouped(float64(s.Refused))
	}
	var floors, measured []string
	for _, v := range s.Verdicts {
		floors, measured = append(floors, v.Floor), append(measured, v.text())
	}
	return []string{s.Name, s.Detail, grouped(s.Median), spread(s.Rates), latency, slowest, refused,
		fmt.Sprintf("%.2f x", s.Ratio), strings.Join(floors, "; "), strings.Join(measured, "; ")}
}

func (v Verdict) text() string {
	text := fmt.Sprintf("%.3g %s", median(v.Values), v.Unit)
	if len(v.Values) > 1 {
		text += fmt.Sprintf(" (%.3g to %.3g)", slices.Min(v.Values), slices.Max(v.Values))
	}
	if v.Met {
		return text + ", met"
	}
	return text + ", not met"
}

// WriteTable prints the contests as text tables.
func (r *Result) WriteTable(w io.Writer) error {
	for _, table := range r.Contests {
		fmt.Fprintf(w, "\n%s; %s\n", table.Workload, medians(r.Runs))
		t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(t, strings.Join(heads, "\t"))
		for i := range table.Standings {
			fmt.Fprintln(t, strings.Join(table.Standings[i].columns(), "\t"))
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// WriteMarkdown writes the contests as a Markdown page.
func (r *Result) WriteMarkdown(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b,
		"# Comparison with other brokers\n\n%s, %s. Each broker shares this machine with its load generator.\n%s.\nMeasured %s, %s of %g s, unless the workload says otherwise. The brokers take turns.\n",
		r.Machine, r.Files, r.Versions, r.Time.Format("2006-01-02 15:04 UTC"), medians(r.Runs),
		r.Seconds)
	b.WriteString("The PulseMQ ratio is the rate in the workload's first row divided by this row's rate (" +
		"median of the runs).\nThe slowest second is shown as a percentage of the run's average rate.\n")
	fmt.Fprintf(&b, "\n```\n%s\n```\n\n| workload | %s |\n|%s\n", r.Command,
		strings.Join(heads[:published], " | "), strings.Repeat("---|", 1+published))
	for _, table := range r.Contests {
		workload := table.Workload
		for _, s := range table.Standings {
			fmt.Fprintf(&b, "| %s | %s |\n", workload, strings.Join(s.columns()[:published], " | "))
			workload = ""
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// medians describes how the runs are combined.
func medians(runs int) string {
	if runs == 1 {
		return "one run"
	}
	return fmt.Sprintf("medians of %d runs", runs)
}

func spread(values []float64) string {
	if len(values) < 2 {
		return ""
	}
	low, high := values[0], values[0]
	for _, v := range values {
		low, high = min(low, v), max(high, v)
	}
	return grouped(low) + " to " + grouped(high)
}

// grouped formats an integer with thousands separators.
func grouped(v float64) string {
	text := strconv.FormatInt(int64(v+0.5), 10)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}
