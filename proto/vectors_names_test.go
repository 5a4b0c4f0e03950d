package proto

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Vectors are recorded with names derived from Go's, but the other SDKs look fields up by the schema's names.
func TestVectorsUseTheSchemasFieldNames(t *testing.T) {
	known := map[string]bool{}
	for _, name := range matchesInFiles(t, "schema/*.yaml", `\bname: (\w+)`) {
		known[name] = true
	}
	// The keys of a vector itself have an indentation of three spaces, and its fields have more.
	for _, command := range matchesInFiles(t, "schema/*.yaml", `(?m)^command: (\w+)`) {
		path := filepath.Join(vectorsDir, strings.ToLower(command)+".json")
		for _, name := range matchesInFiles(t, path, `(?m)^ {4,}"(\w+)":`) {
			if !known[name] {
				t.Errorf("%s: the schema has no field %q; add its initialism to snake", path, name)
			}
		}
	}
}

// matchesInFiles returns the first group of each match of pattern in the files that glob selects.
func matchesInFiles(t *testing.T, glob, pattern string) (found []string) {
	t.Helper()
	paths, _ := filepath.Glob(glob)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
			found = append(found, string(match[1]))
		}
	}
	if len(found) == 0 {
		t.Fatalf("nothing in %s matches %s", glob, pattern)
	}
	return found
}
