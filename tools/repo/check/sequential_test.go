package check

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The packages that make test-race leaves out start no goroutines, in their code or their tests.
// Benchmarks may.
func TestSequentialPackagesStartNoGoroutines(t *testing.T) {
	match := regexp.MustCompile(`(?m)^sequential='(.+)'$`).FindStringSubmatch(read(t,
		"tools/repo/test/run"))
	if match == nil {
		t.Fatal("tools/repo/test/run does not list the sequential packages")
	}
	for dir := range strings.SplitSeq(match[1], "|") {
		names, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
		if err != nil || len(names) == 0 {
			t.Errorf("%s: no source: %v", dir, err)
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_bench_test.go") {
				continue
			}
			if at := startsGoroutine(t, name); at != "" {
				t.Errorf("%s starts a goroutine: remove %s from sequential in tools/repo/test/run",
					at, dir)
			}
		}
	}
}

// startsGoroutine is where a file first starts a goroutine, or has a test run beside others; empty
// if nowhere.
func startsGoroutine(t *testing.T, name string) (at string) {
	t.Helper()
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		call, isCall := n.(*ast.CallExpr)
		_, isGo := n.(*ast.GoStmt)
		if isCall {
			s, ok := call.Fun.(*ast.SelectorExpr)
			isGo = ok && (s.Sel.Name == "Go" || s.Sel.Name == "Parallel")
		}
		if isGo && at == "" {
			at = positions.Position(n.Pos()).String()
		}
		return at == ""
	})
	return at
}
