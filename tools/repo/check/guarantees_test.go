package check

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

// guaranteeList has one table row for each guarantee: its ID, its rule and its tests.
const guaranteeList = "tools/repo/check/guarantees.md"

func TestGuaranteesAreTested(t *testing.T) {
	for id, line := range numberedRows(t, guaranteeList) {
		if cells := rowCells(line); len(cells) != 3 || strings.TrimSpace(cells[1]) == "" {
			t.Errorf("%s: row %s must have an ID, a rule and its tests", guaranteeList, id)
		}
		testsExist(t, guaranteeList, line)
	}
}

var (
	// citation matches "(D1, R12)" in a sentence, and "**D1, R12:**" before an exception.
	citation    = regexp.MustCompile(`(?:\(|\*\*)[A-Z]\d+(?:,\s+[A-Z]\d+)*(?:\)|:\*\*)`)
	guaranteeID = regexp.MustCompile(`[A-Z]\d+`)
)

func TestCitedGuaranteesExist(t *testing.T) {
	rows := numberedRows(t, guaranteeList)
	for _, file := range []string{"docs/operations/guarantees.md", "docs/limitations.md", guaranteeList} {
		citations := citation.FindAllString(read(t, file), -1)
		if len(citations) == 0 {
			t.Errorf("%s cites no guarantee", file)
		}
		for _, id := range guaranteeID.FindAllString(strings.Join(citations, " "), -1) {
			if rows[id] == "" {
				t.Errorf("%s cites guarantee %s, which is not in %s", file, id, guaranteeList)
			}
		}
	}
}

// rowCells splits a table row into its cells.
func rowCells(line string) []string {
	return strings.Split(strings.Trim(strings.TrimSpace(line), "|"), " | ")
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
	cells := rowCells(line)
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
