package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

var (
	// logPrefix matches the start of a message from t.Log, t.Skip and the like.
	logPrefix = regexp.MustCompile(`^ {4,}\S+\.\w+:\d+: `)
	// progress matches the lines that go test prints only with -v.
	progress = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME) |\s*--- (PASS|SKIP): |PASS\n)`)
)

// event is a line of go test -json.
type event struct{ Action, Package, Test, Output string }

// report prints one line for a package that passes, and the output of one that fails.
type report struct {
	out      io.Writer
	verbose  bool
	expected reasons

	running    map[string]*packageOutput
	failed     bool
	unexpected []string // the name and log of each test that was skipped unexpectedly
}

// packageOutput is the output of a package that is still running.
type packageOutput struct {
	partial string              // a long line arrives in several events
	logs    map[string][]string // of the unfinished tests
	lines   []string            // everything else, including the logs of failed tests
}

func (r *report) read(events io.Reader) error {
	r.running = map[string]*packageOutput{}
	lines := bufio.NewScanner(events)
	lines.Buffer(nil, 64<<20)
	for lines.Scan() {
		var e event
		switch {
		case json.Unmarshal(lines.Bytes(), &e) != nil:
			fmt.Fprintln(r.out, lines.Text())
		case e.Package == "": // from the compiler
			fmt.Fprint(r.out, e.Output)
		default:
			r.handle(e)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.running)) { // go test was killed
		r.finish(name, true)
	}
	if r.failed {
		fmt.Fprintln(r.out, "FAIL")
	}
	return lines.Err()
}

func (r *report) handle(e event) {
	p := r.running[e.Package]
	if p == nil {
		p = &packageOutput{logs: map[string][]string{}}
		r.running[e.Package] = p
	}
	switch e.Action {
	case "output":
		if p.add(e.Test, e.Output); r.verbose {
			fmt.Fprint(r.out, e.Output)
		}
	case "pass", "fail", "skip":
		if e.Test == "" {
			r.finish(e.Package, e.Action == "fail")
			return
		}
		if log := p.takeLog(e.Test); e.Action == "fail" {
			p.lines = append(p.lines, log)
		} else if e.Action == "skip" && !r.expected.explain(log) {
			r.unexpected = append(r.unexpected, fmt.Sprintf("--- SKIP: %s in %s\n%s", e.Test, e.Package, log))
		}
	}
}

func (r *report) finish(name string, failed bool) {
	p := r.running[name]
	delete(r.running, name)
	r.failed = r.failed || failed
	switch {
	case r.verbose:
	case failed:
		for _, test := range slices.Sorted(maps.Keys(p.logs)) {
			fmt.Fprintf(r.out, "--- UNFINISHED: %s\n%s", test, p.takeLog(test))
		}
		fmt.Fprint(r.out, strings.Join(p.lines, ""), p.partial)
	case len(p.lines) > 0:
		fmt.Fprint(r.out, p.lines[len(p.lines)-1])
	}
}

// add stores some output. Only log messages belong to their test, because go test may attribute a panic or a
// race report to a parallel test that passes.
func (p *packageOutput) add(test, output string) {
	if p.partial += output; !strings.HasSuffix(output, "\n") {
		return
	}
	line := p.partial
	p.partial = ""
	const continuation = "        "
	switch {
	case test != "" && (logPrefix.MatchString(line) || strings.HasPrefix(line, continuation)):
		p.logs[test] = append(p.logs[test], line)
	case !progress.MatchString(line):
		p.lines = append(p.lines, line)
	}
}

func (p *packageOutput) takeLog(test string) string {
	log := strings.Join(p.logs[test], "")
	delete(p.logs, test)
	return log
}
