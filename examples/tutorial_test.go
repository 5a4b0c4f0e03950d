package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

const tutorial = "../docs/start/first-worker.md"

// language is one of the tutorial's variants.
type language struct {
	name     string // its heading in the tutorial
	file     string
	tools    []string
	optional bool // it runs only if TUTORIAL_LANGUAGES names it
}

var languages = []language{
	{"Go", "worker.go", []string{"go"}, false},
	{"Python", "worker.py", []string{"python3"}, true},
	{"Java", "Worker.java", []string{"java", "mvn"}, true},
	{"Node", "worker.ts", []string{"node", "npm"}, true},
	{"curl", "worker.sh", []string{"curl"}, false},
}

func (l language) id() string      { return strings.ToLower(l.name) }
func (l language) program() string { return filepath.Join("first-worker", l.id(), l.file) }

// TestTutorial follows the tutorial in Go and curl, and in the languages that TUTORIAL_LANGUAGES
// lists, for example "python,java,node". Those install their SDK and need a package registry.
func TestTutorial(t *testing.T) {
	requested := strings.Fields(strings.ReplaceAll(os.Getenv("TUTORIAL_LANGUAGES"), ",", " "))
	for _, id := range requested {
		if !slices.ContainsFunc(languages, func(l language) bool { return l.id() == id }) {
			t.Fatalf("TUTORIAL_LANGUAGES names %q; use go, python, java, node or curl", id)
		}
	}
	bin := processtest.Programs(t)
	for _, l := range languages {
		t.Run(l.id(), func(t *testing.T) {
			t.Parallel()
			if l.optional && !slices.Contains(requested, l.id()) {
				t.Skipf("set TUTORIAL_LANGUAGES=%s to run this", l.id())
			}
			for _, tool := range l.tools {
				if _, err := exec.LookPath(tool); err != nil {
					t.Fatal(err)
				}
			}
			follow(newTerminal(t, bin), l)
		})
	}
}

// follow does what the tutorial tells a reader of one language to do. It begins at step 2,
// because newTerminal has done step 1 on free ports.
func follow(t *terminal, l language) {
	_, page, _ := strings.Cut(read(t.T, tutorial), "\n## 2. ")
	row := regexp.MustCompile("(?m)^\\| " + l.name + " \\| `(.+)` \\|$").FindStringSubmatch(page)
	if row == nil {
		t.Fatalf("the tutorial has no command that starts the %s worker", l.name)
	}
	runs := 0
	for _, b := range blocks(page) {
		switch {
		case b.subsection != "" && b.subsection != l.name:
		case b.text == read(t.T, l.program()):
			t.save(l.file, b.text)
		case b.kind == "sh":
			t.run(b.text)
		case b.kind == "console":
			checkTranscript(t, b.text)
		case b.kind == "text":
			t.interrupt(row[1], b.text)
			// The broker writes the dead letter shortly after the last nack. Wait for it.
			t.run("pulsectl consume emails.dead --follow -n 1")
			runs++
		default:
			t.Fatalf("the test cannot follow this %q block:\n%s", b.kind, b.text)
		}
	}
	if runs != 2 {
		t.Errorf("the worker ran %d times, want once before the replay and once after it", runs)
	}
}

// checkTranscript runs each "$ " line and compares its output with the lines that follow it.
func checkTranscript(t *terminal, transcript string) {
	t.Helper()
	for _, step := range strings.Split("\n"+transcript, "\n$ ")[1:] {
		command, want, _ := strings.Cut(step, "\n")
		if got := t.run(command); normalize(got) != normalize(want) {
			t.Errorf("%s printed\n%s\nbut the tutorial shows\n%s", command, got, want)
		}
	}
}

var timestamp = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?`)

// normalize removes timestamps and column padding, which differ from run to run.
func normalize(output string) string {
	return strings.Join(strings.Fields(timestamp.ReplaceAllString(output, "TIME")), " ")
}
