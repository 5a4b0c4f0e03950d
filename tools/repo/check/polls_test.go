package check

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"strings"
	"testing"
)

var (
	sdkWrite = regexp.MustCompile(`^(Send|SendAsync|Produce|ProduceSync|Commit|Transact|Settle|RetryNow|` +
		`(Create|Delete|Alter|Discard|Replay|Seek|Pause|Resume|Cancel|Requeue|Abort|Rotate)[A-Z]\w+)$`)
	errorValue = regexp.MustCompile(`^\w*[eE]rr$|\((ctx|within\(|\w+\.ctx)`)
)

// pollFaults finds what processtest.Eventually can't detect as it runs: a write through an SDK, and a boolean
// poll that waits for an error to go away.
func pollFaults(t *testing.T, name, source string) (faults []string) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	report := func(at ast.Node, text string) {
		faults = append(faults, fmt.Sprintf("%s: %s", positions.Position(at.Pos()), text))
	}
	for node := range ast.Preorder(file) {
		call, _ := node.(*ast.CallExpr)
		if call == nil || !strings.HasSuffix(types.ExprString(call.Fun), "Eventually") || len(call.Args) < 2 {
			continue
		}
		poll, _ := call.Args[1].(*ast.FuncLit)
		if poll == nil {
			continue
		}
		boolean := types.ExprString(poll.Type.Results.List[0].Type) == "bool"
		for inner := range ast.Preorder(poll.Body) {
			switch n := inner.(type) {
			case *ast.CallExpr:
				if method, _ := n.Fun.(*ast.SelectorExpr); method != nil && sdkWrite.MatchString(method.Sel.Name) &&
					method.Sel.Name != "DeleteFunc" {
					report(n, "the poll repeats "+method.Sel.Name+": run a write once, and poll for its result")
				}
			case *ast.BinaryExpr:
				if boolean && n.Op == token.EQL && types.ExprString(n.Y) == "nil" && errorValue.MatchString(types.ExprString(n.X)) {
					report(n, "the poll accepts any error: return the error, and list those that may come first")
				}
			}
		}
	}
	return faults
}

func TestPollsNeitherWriteNorHideErrors(t *testing.T) {
	for _, body := range []string{"_, err := read(); return err == nil", "return c.Call(ctx, r) == nil", "a.CreateTopic(ctx); return true"} {
		source := "package p; func f() { processtest.Eventually(t, func() bool { " + body + " }) }"
		if faults := pollFaults(t, "example.go", source); len(faults) != 1 {
			t.Errorf("%s: got %q, want one fault", body, faults)
		}
	}
	for _, name := range files(t, ".go") {
		if source := read(t, name); strings.Contains(source, "Eventually(") {
			for _, fault := range pollFaults(t, name, source) {
				t.Error(fault)
			}
		}
	}
}
