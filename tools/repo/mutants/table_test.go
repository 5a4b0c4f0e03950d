package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/repo/overlay"
)

// Each rule's text stands once in the source, and the tests that hold it exist.
func TestTable(t *testing.T) {
	root, err := overlay.Root(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	packages, err := testPackages(root)
	if err != nil {
		t.Fatal(err)
	}
	source, err := overlay.Read(root)
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, m := range allMutants() {
		if names[m.Name] || !strings.HasSuffix(m.Rule, ".") || len(m.Tests) == 0 {
			t.Errorf("mutant %q: its name is not unique, its rule is no sentence, or it names no test",
				m.Name)
		}
		names[m.Name] = true
		if _, err := source.Apply(m.edits()); err != nil {
			t.Errorf("mutant %s: %v", m.Name, err)
		}
		for _, test := range m.Tests {
			if in := packages[test]; len(in) != 1 {
				t.Errorf("mutant %s: %s must be the test of one package, and is in %q", m.Name,
					test, in)
			}
		}
	}
}

// A rule that a test holds is told from one that no test does, from one that is gone, and from a
// mutant that does not build.
func TestRunKillsAndReportsSurvivors(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	root := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":            "module box\n\ngo 1.24\n",
		"moved/sum.go":      "package moved\n\nconst zero = 0\n\nfunc Sum(a, b int) int { return a + b + zero }\n\nfunc Half(a int) int { return a / 2 }\n",
		"moved/sum_test.go": "package moved\n\nimport \"testing\"\n\nfunc TestSum(t *testing.T) {\n\tif Sum(1, 2) != 3 {\n\t\tt.Error(\"wrong\")\n\t}\n}\n",
	} {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	tests := []string{"TestSum"}
	var said strings.Builder
	err := kill(t.Context(), root, []mutant{
		{Name: "held", Find: "a + b", Put: "a - b", Tests: tests},
		{Name: "missed", Find: "a / 2", Put: "a / 3", Tests: tests},
		{Name: "gone", Find: "a * 2", Put: "a * 3", Tests: tests},
		{Name: "constant", Find: "zero = 0", Put: "zero = 1", Tests: tests},
		{Name: "wild", Find: "zero = 0", Put: "zero = c", Tests: tests},
		{Name: "nameless", Find: "a + b", Put: "a - b", Tests: []string{"TestMissing"}},
	}, &said)
	if err == nil || !strings.Contains(err.Error(),
		"4 of 6 mutants are not as the table says: missed, gone, wild, nameless") {
		t.Errorf("got %v", err)
	}
	for _, want := range []string{"killed  held by TestSum\n", "killed  constant by TestSum\n",
		"missed: TestSum passes without the rule", "gone: the text stands 0 times",
		"wild: the build failed", "nameless: TestMissing must be"} {
		if !strings.Contains(said.String(), want) {
			t.Errorf("it said\n%s\nwant %s", said.String(), want)
		}
	}
}
