package report

import (
	"fmt"
	"io"
	"strings"
)

// Picture is an image file next to a page, and its description.
type Picture struct {
	Name string
	Of   string
}

// WriteMarkdown writes a comparison as a page for publication, without regression thresholds.
// Commands are in plain fences so that documentation tests do not run them.
func (c *Comparison) WriteMarkdown(w io.Writer, pictures ...Picture) error {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\n\n", c.Title)
	c.writeContext(&b)
	for _, p := range pictures {
		fmt.Fprintf(&b, "\n![%s](%s)\n", p.Of, p.Name)
	}
	c.writeFigures(&b)
	var commands []string
	for i := range c.Rows {
		commands = append(commands, c.Rows[i].Commands...)
	}
	if len(commands) > 0 {
		fmt.Fprintf(&b, "\n## Commands\n\nTo repeat a workload against a running broker, add `--brokers`.\n\n```\n%s\n```\n",
			strings.Join(commands, "\n"))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// writeContext describes the machine and the method.
func (c *Comparison) writeContext(b *strings.Builder) {
	env := &c.Environment
	fmt.Fprintf(b,
		"%s, %d cores, %s of memory, %s %s, %s. The broker, baseline and load generator share this machine.\n",
		or(env.CPUModel), env.Cores, bytesText(float64(env.Memory)), or(env.Kernel), env.Arch,
		or(env.FileSystem))
	fmt.Fprintf(b, "Version %s, built with %s, measured %s. %s", env.Version, env.Go,
		env.Time.Format("2006-01-02 15:04 UTC"), medians(c.Runs))
	if c.Duration > 0 {
		fmt.Fprintf(b, " of %g s, unless a row says otherwise", c.Duration)
	}
	fmt.Fprintf(b,
		".\nThe broker alternates with its baseline. Every run was verified. The broker runs with %s.%s\n\n```\n%s\n```\n",
		settings(c.BrokerArguments), StealNote(*env), env.Command)
}

// medians describes how the runs are combined.
func medians(runs int) string {
	if runs == 1 {
		return "A single run"
	}
	return fmt.Sprintf("Medians of %d runs", runs)
}

// settings lists the broker's arguments, except for its addresses and data directory.
func settings(arguments []string) string {
	if len(arguments) == 0 {
		return "its default settings"
	}
	return "`" + CommandLine(arguments) + "`"
}

// writeFigures writes everything that was measured.
func (c *Comparison) writeFigures(b *strings.Builder) {
	b.WriteString("\n| row | figure | median | range |\n|---|---|---|---|\n")
	for i := range c.Rows {
		row := &c.Rows[i]
		fmt.Fprintf(b, "| `%s` | %s | | |\n", row.Name, cell(row.Workload))
		if row.Skipped != "" {
			fmt.Fprintf(b, "| | not measured: %s | | |\n", cell(row.Skipped))
		}
		for _, f := range row.printedFigures() {
			fmt.Fprintf(b, "| | %s | %s | %s |\n", f.label(), f.value(), f.spread())
		}
		for _, note := range row.Notes {
			fmt.Fprintf(b, "| | %s | | |\n", cell(note))
		}
	}
}

// cell escapes text for a Markdown table cell.
func cell(text string) string { return strings.ReplaceAll(firstLine(text), "|", "\\|") }
