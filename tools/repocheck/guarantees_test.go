package repocheck

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// heldBy names a test in the last column of a table of guarantees, and the script
// of a test that runs scripts.
var heldBy = regexp.MustCompile("`((?:Test|Fuzz|Example)[A-Za-z0-9_]+)` in `([a-z0-9/]+)`(?: \\(`([a-z0-9_/]+\\.txtar)`\\))?")

func TestGuaranteesAreTested(t *testing.T) {
	const page, list = "docs/operations/guarantees.md", "tools/repocheck/guarantees.md"
	promised, tested := numberedRows(t, page), numberedRows(t, list)
	for id := range promised {
		if tested[id] == "" {
			t.Errorf("%s has no row for guarantee %s", list, id)
		}
	}
	for id, line := range tested {
		// The rows T1, T2 and so on are about the tests themselves, so the manual omits them.
		if promised[id] == "" && !strings.HasPrefix(id, "T") {
			t.Errorf("%s lists tests for %s, which is not in %s", list, id, page)
		}
		testsExist(t, list, line)
	}
}

// numberedRows returns a file's table rows by their IDs, and checks that the IDs have no gaps.
func numberedRows(t *testing.T, file string) map[string]string {
	t.Helper()
	row := regexp.MustCompile(`^\| ([A-Z])(\d+) \|`)
	rows, counts := make(map[string]string), make(map[string]int)
	for line := range strings.Lines(read(t, file)) {
		match := row.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		counts[match[1]]++
		if match[2] != fmt.Sprint(counts[match[1]]) {
			t.Errorf("%s: row %s%s follows %d rows of %[2]s", file, match[1], match[2],
				counts[match[1]]-1)
		}
		rows[match[1]+match[2]] = line
	}
	if len(rows) == 0 {
		t.Errorf("%s has no numbered guarantees", file)
	}
	return rows
}

// testsExist wants the last cell of a row to name tests, each of which there is.
func testsExist(t *testing.T, file, line string) {
	t.Helper()
	cells := strings.Split(strings.TrimSuffix(strings.TrimSpace(line), "|"), " | ")
	tests := heldBy.FindAllStringSubmatch(cells[len(cells)-1], -1)
	if tests == nil {
		t.Errorf("%s names no test for: %s", file, line)
	}
	for _, test := range tests {
		name, dir, script := test[1], test[2], test[3]
		if !slices.ContainsFunc(files(t, "_test.go"), func(file string) bool {
			return path.Dir(file) == dir && strings.Contains(read(t, file), "\nfunc "+name+"(")
		}) {
			t.Errorf("%s names %s in %s, which there is none of", file, name, dir)
		}
		if script != "" && !exists(path.Join(dir, "testdata", script)) {
			t.Errorf("%s names %s of %s in %s, which is not there", file, script, name, dir)
		}
	}
}
