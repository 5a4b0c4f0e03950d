package mirror

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// destructive matches the advice to delete a topic or its messages.
var destructive = regexp.MustCompile(`(?i)delete (it|the topic|that topic|the destination's topic|the source's messages)\b|--discard --execute`)

// A mirror can't know whether a topic has the only copy of a message, because its source may have lost or deleted it.
func TestAllAdviceToDeleteMessagesSaysToBackThemUp(t *testing.T) {
	check := func(where, text string) {
		lower := strings.ToLower(text)
		if destructive.MatchString(text) && !strings.Contains(lower, "back up") && !strings.Contains(lower, "back it up") {
			t.Errorf("%s: %s", where, text)
		}
	}
	aboutAccess := regexp.MustCompile(`--keep-user|revoked`)
	files, err := filepath.Glob("*.go")
	must(t, err)
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		must(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			if text, ok := n.(*ast.BasicLit); ok && !aboutAccess.MatchString(text.Value) {
				check(name, text.Value)
			}
			return !strings.HasSuffix(name, "_test.go")
		})
	}
	page, err := os.ReadFile("../../docs/operations/mirroring.md")
	must(t, err)
	for paragraph := range strings.SplitSeq(strings.ReplaceAll(string(page), "\n|", "\n\n|"), "\n\n") {
		if !aboutAccess.MatchString(paragraph) {
			check("mirroring.md", strings.ReplaceAll(paragraph, "\n", " "))
		}
	}
}
