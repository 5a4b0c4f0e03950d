// Package examples tests the example programs and the pages of the manual that show them.
package examples

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// block is a fenced code block of a Markdown page.
type block struct {
	kind       string // the word after the opening fence
	subsection string // the enclosing "###" heading, or empty
	text       string
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// blocks returns the fenced code blocks of a page, in order.
func blocks(page string) []block {
	var all []block
	var subsection string
	inside := false
	for line := range strings.Lines(page) {
		switch {
		case strings.HasPrefix(line, "```"):
			if inside = !inside; inside {
				all = append(all, block{kind: strings.TrimSpace(line[3:]), subsection: subsection})
			}
		case inside:
			all[len(all)-1].text += line
		case strings.HasPrefix(line, "### "):
			subsection = strings.TrimSpace(line[4:])
		case strings.HasPrefix(line, "## "):
			subsection = ""
		}
	}
	return all
}

func TestPagesShowThePrograms(t *testing.T) {
	pages := make(map[string]string)
	for _, l := range languages {
		pages[l.program()] = tutorial
	}
	for _, p := range programs {
		pages[p.file] = p.page
	}
	for file, page := range pages {
		source := read(t, file)
		if !slices.ContainsFunc(blocks(read(t, page)), func(b block) bool { return b.text == source }) {
			t.Errorf("%s has no code block that equals %s", filepath.Base(page), file)
		}
	}
}

func TestTheFirstHandlerComesFromATestedProgram(t *testing.T) {
	tested := strings.ReplaceAll(read(t, "consumer-group/main.go"), "\n\t", "\n")
	if !slices.ContainsFunc(blocks(read(t, "../docs/start/send-and-receive.md")), func(b block) bool {
		return b.kind == "go" && strings.Contains(tested, b.text)
	}) {
		t.Error("send-and-receive.md shows no part of consumer-group/main.go")
	}
}

// The Python SDK's tests run the programs in its README. The front page shows one of them,
// without the lines that make it stop.
func TestREADMEShowsATestedProgram(t *testing.T) {
	stop := regexp.MustCompile(`(?m)^(import signal\n| +signal\.raise_signal.*)\n`)
	tested := stop.ReplaceAllString(read(t, "../clients/python/README.md"), "")
	if !slices.ContainsFunc(blocks(read(t, "../README.md")), func(b block) bool {
		return b.kind == "python" && strings.Contains(tested, "```python\n"+b.text+"```")
	}) {
		t.Error("README.md shows no Python program from clients/python/README.md")
	}
}
