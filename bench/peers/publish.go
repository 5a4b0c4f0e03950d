package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
)

const (
	readme      = "README.md"
	performance = "docs/performance.md"
	benchReadme = "bench/README.md"
)

// results are the reports of pulsebench and of the suites. A lookup that finds nothing
// returns a zero value and records the problem in err.
type results struct {
	table, million, peers, sdks, wide, rabbitMQ, hops, services report.Comparison
	drivers, restart, replicas, simulated, transactions         report.Comparison
	latency, failures, otherFailures, sdkFailures               report.Comparison
	ladder                                                      report.Ladder

	found   map[string]*report.Comparison // by file name, without .json
	covered []*report.Comparison          // by the setup block of the part that is being written
	err     error
}

// readResults reads the reports that exist in dir.
func readResults(dir string) (*results, error) {
	r := &results{found: make(map[string]*report.Comparison)}
	for name, c := range map[string]*report.Comparison{"table": &r.table, "million/table": &r.million, "peers": &r.peers,
		"sdks": &r.sdks, "wide": &r.wide, "rabbitmq": &r.rabbitMQ, "hops": &r.hops, "services": &r.services,
		"drivers": &r.drivers, "restart": &r.restart, "replicas": &r.replicas, "simulated": &r.simulated,
		"transactions": &r.transactions, "ladder": {}, "latency/table": &r.latency, "failures/failures": &r.failures,
		"failures_others/failures": &r.otherFailures, "failures_sdks/failures": &r.sdkFailures} {
		text, err := os.ReadFile(filepath.Join(dir, name+".json"))
		if errors.Is(err, os.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		if name == "ladder" {
			err = json.Unmarshal(text, &r.ladder)
			c.Environment = r.ladder.Environment
		} else {
			err = json.Unmarshal(text, c)
		}
		if err != nil {
			return nil, fmt.Errorf("%s.json: %w", name, err)
		}
		r.found[name] = c
	}
	return r, nil
}

// has reports whether all of a block's reports exist.
func (r *results) has(b block) bool {
	return !slices.ContainsFunc(strings.Fields(b.reports), func(name string) bool { return r.found[name] == nil })
}

// figure looks up a figure of table.json.
func (r *results) figure(row, what string) report.Figure { return r.figureOf(&r.table, row, what) }

func (r *results) figureOf(c *report.Comparison, row, what string) report.Figure {
	if f := findFigure(c, row, what); f != nil && len(f.Values) > 0 {
		return *f
	}
	r.err = errors.Join(r.err, fmt.Errorf("the results have no figure %q in row %q", what, row))
	return report.Figure{}
}

// rate looks up a peer's best rate in a contest of peers.json.
func (r *results) rate(contest, key string) report.Figure {
	if row := fastest(&r.peers, contest, key); row.Name != "" {
		return *row.Figure(figureRate)
	}
	r.err = errors.Join(r.err, fmt.Errorf("peers.json has no result for %s in %s", key, contest))
	return report.Figure{}
}

// publish updates the documents under root with the reports in dir, and leaves the blocks of other
// reports alone. It writes nothing if a report is incomplete or a block is missing.
func publish(root, dir string) error {
	r, err := readResults(dir)
	if err != nil {
		return err
	}
	documents := make(map[string]string)
	for _, part := range parts {
		if err := r.writePart(documents, root, part); err != nil {
			return err
		}
	}
	if len(r.found) == 0 {
		return fmt.Errorf("%s has no results; run bench/publish", dir)
	}
	for file, text := range documents {
		if err := os.WriteFile(file, []byte(text), 0o666); err != nil {
			return err
		}
	}
	return nil
}

// writePart replaces a part's blocks in documents, which maps file names to their text.
func (r *results) writePart(documents map[string]string, root string, part []block) (err error) {
	r.covered = r.coveredBySetup(part)
	for _, b := range part {
		if !r.has(b) {
			continue
		}
		file := filepath.Join(root, b.file)
		if _, read := documents[file]; !read {
			text, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			documents[file] = string(text)
		}
		content := strings.TrimSpace(b.render(r))
		if r.err != nil {
			return r.err
		}
		if documents[file], err = replaceBlock(documents[file], b.name, content); err != nil {
			return fmt.Errorf("%s: %w", b.file, err)
		}
	}
	return nil
}

// replaceBlock replaces the text between a block's two markers.
func replaceBlock(document, name, content string) (string, error) {
	start, end := "<!-- "+name+": written by bench/publish -->", "<!-- end of "+name+" -->"
	before, rest, started := strings.Cut(document, start)
	_, after, ended := strings.Cut(rest, end)
	if !started || !ended {
		return "", fmt.Errorf("expected %q followed by %q", start, end)
	}
	return before + start + "\n\n" + content + "\n\n" + end + after, nil
}
