package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/repo/overlay"
)

// Type checking finds the same errors as a build would, in a fraction of the time.
func TestEveryMutantCompiles(t *testing.T) {
	root, err := overlay.Root(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	source, err := overlay.Read(root)
	if err != nil {
		t.Fatal(err)
	}
	checker := newTypeChecker(t, root, source)
	shared, switched := combine(source, allMutants())
	for _, err := range checker.check(shared) {
		t.Errorf("the shared build: %v", err)
	}
	for _, m := range allMutants() {
		if switched[m.Name] {
			continue
		}
		changed, err := source.Apply(m.edits())
		if err != nil {
			t.Errorf("mutant %s: %v", m.Name, err)
		}
		for _, err := range checker.check(changed) {
			t.Errorf("mutant %s: %v", m.Name, err)
		}
	}
	broken, err := source.Apply([]overlay.Edit{{Find: "func Assert(", Put: "func Assert(_ noSuchType, "}})
	if err != nil || len(checker.check(broken)) == 0 {
		t.Errorf("the check must reject a mutant that uses an undefined type (applying it: %v)", err)
	}
}

// typeChecker checks changed packages against the compiled form of their imports, so a mutant can't add
// a declaration to one package and use it in another.
type typeChecker struct {
	source   overlay.Source
	packages map[string]listedPackage // by directory
	files    *token.FileSet
	importer types.Importer
}

type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
}

func newTypeChecker(t *testing.T, root string, source overlay.Source) *typeChecker {
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export",
		"-json=ImportPath,Dir,Export,GoFiles", "./cmd/pulsemq", "./cmd/pulsectl")
	list.Dir, list.Stderr = root, os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	c := &typeChecker{source: source, packages: map[string]listedPackage{}, files: token.NewFileSet()}
	exports := map[string]string{}
	for decoder := json.NewDecoder(strings.NewReader(string(out))); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		c.packages[p.Dir], exports[p.ImportPath] = p, p.Export
	}
	c.importer = importer.ForCompiler(c.files, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
	return c
}

// check returns the errors in the packages that have changed files.
func (c *typeChecker) check(changed overlay.Source) (errs []error) {
	added := map[string][]string{} // by directory
	for name := range changed {
		dir := filepath.Dir(name)
		names := added[dir]
		if c.source[name] == nil {
			names = append(names, filepath.Base(name))
		}
		added[dir] = names
	}
	for dir, names := range added {
		p, ok := c.packages[dir]
		if !ok {
			errs = append(errs, fmt.Errorf("%s is not part of pulsemq or pulsectl", dir))
			continue
		}
		var parsed []*ast.File
		for _, name := range slices.Concat(p.GoFiles, names) {
			name = filepath.Join(dir, name)
			text := changed[name]
			if text == nil {
				text = c.source[name]
			}
			file, err := parser.ParseFile(c.files, name, text, parser.SkipObjectResolution)
			if err != nil {
				errs = append(errs, err)
			}
			parsed = append(parsed, file)
		}
		config := types.Config{Importer: c.importer, Error: func(err error) { errs = append(errs, err) }}
		_, _ = config.Check(p.ImportPath, c.files, parsed, nil) // Error has received every error
	}
	return errs
}
