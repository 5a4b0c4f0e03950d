package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"

	"github.com/pulsemq/pulsemq/tools/repo/overlay"
)

// Compiling takes far longer than testing, so mutants share one build. Each changed function starts
// with a branch for each of its mutants, and an environment variable selects one:
//
//	func half(a int) int {
//		if activeMutant == "name" { return func() int { return a / 3 }() }
//		return a / 2
//	}
const switchVariable = "PULSEMQ_ACTIVE_MUTANT"

// branch is code to insert at the start of a function's body.
type branch struct {
	file, pkg string
	offset    int
	code      string
}

// combine returns the files of the shared build, and the names of its mutants. It omits a mutant
// that changes anything but function bodies, or whose edits do not apply.
func combine(source overlay.Source, mutants []mutant) (overlay.Source, map[string]bool) {
	var all []branch
	switched := map[string]bool{}
	for _, m := range mutants {
		if branches := m.branches(source); branches != nil {
			all, switched[m.Name] = append(all, branches...), true
		}
	}
	// Inserting from the end keeps the earlier offsets valid.
	slices.SortStableFunc(all, func(a, b branch) int { return b.offset - a.offset })
	files := overlay.Source{}
	for _, b := range all {
		if files[b.file] == nil {
			files[b.file] = slices.Clone(source[b.file])
		}
		files[b.file] = slices.Insert(files[b.file], b.offset, []byte(b.code)...)
		files[filepath.Join(filepath.Dir(b.file), "active_mutant.go")] = fmt.Appendf(nil,
			"package %s\n\nimport \"os\"\n\nvar activeMutant = os.Getenv(%q)\n", b.pkg, switchVariable)
	}
	return files, switched
}

// branches returns a branch for each function that the mutant changes, or nil if it needs its own build.
func (m *mutant) branches(source overlay.Source) (branches []branch) {
	changed, err := source.Apply(m.edits())
	if err != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		before, after := splitFile(source[name]), splitFile(changed[name])
		if before == nil || after == nil || !bytes.Equal(before.outline, after.outline) {
			return nil
		}
		for i, f := range after.functions {
			original := before.functions[i]
			if f.body == original.body {
				continue
			}
			call := "func() " + f.body + "(); return"
			if f.results != "" {
				call = "return func() " + f.results + f.body + "()"
			}
			branches = append(branches, branch{name, before.pkg, original.offset + len("{"),
				fmt.Sprintf("if activeMutant == %q { %s };", m.Name, call)})
		}
	}
	return branches
}

// goFile is a Go file, split into its functions and everything else.
type goFile struct {
	pkg       string
	outline   []byte // the text without function bodies
	functions []function
}

type function struct {
	results, body string
	offset        int // of the body's opening brace
}

// splitFile returns nil if the text has a syntax error.
func splitFile(text []byte) *goFile {
	parsed, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	if err != nil {
		return nil
	}
	offset := func(p token.Pos) int { return int(p - parsed.FileStart) }
	file, end := &goFile{pkg: parsed.Name.Name}, 0
	for _, declaration := range parsed.Decls {
		if d, ok := declaration.(*ast.FuncDecl); ok && d.Body != nil {
			start := offset(d.Body.Pos())
			file.outline, end = append(file.outline, text[end:start]...), offset(d.Body.End())
			file.functions = append(file.functions, function{offset: start, body: string(text[start:end]),
				results: string(bytes.TrimSpace(text[offset(d.Type.Params.End()):start]))})
		}
	}
	file.outline = append(file.outline, text[end:]...)
	return file
}
