package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pulsemq/pulsemq/tools/repo/overlay"
)

// killer runs the tests of mutants.
type killer struct {
	source   overlay.Source
	packages map[string][]string // the directories that have a test of each name
	dir      string              // for temporary files
	shared   *build              // has the mutants that are in switched
	switched map[string]bool
	passed   map[string]error // each test's result with every rule in
}

// kill runs the tests of each mutant with its rule in the source and with the rule taken out.
func kill(ctx context.Context, root string, mutants []mutant, out io.Writer) (err error) {
	k := &killer{passed: map[string]error{}}
	if k.packages, err = testPackages(root); err != nil {
		return err
	}
	if k.source, err = overlay.Read(root); err != nil {
		return err
	}
	if k.dir, err = os.MkdirTemp("", "pulsemq-mutants-"); err != nil {
		return err
	}
	defer os.RemoveAll(k.dir)
	var combined overlay.Source
	combined, k.switched = combine(k.source, mutants)
	if k.shared, err = newBuild(k.dir, combined); err != nil {
		return err
	}
	var bad []string
	for _, m := range mutants {
		err := k.killOne(ctx, &m)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			bad = append(bad, m.Name)
			fmt.Fprintf(out, "WRONG   %s: %v\n", m.Name, err)
			continue
		}
		fmt.Fprintf(out, "killed  %s by %s\n", m.Name, strings.Join(m.Tests, ", "))
	}
	if len(bad) > 0 {
		return fmt.Errorf("%d of %d mutants are not as the table says: %s", len(bad), len(mutants),
			strings.Join(bad, ", "))
	}
	fmt.Fprintf(out, "%d mutants, each killed by every test that is said to hold its rule\n",
		len(mutants))
	return nil
}

func (k *killer) killOne(ctx context.Context, m *mutant) error {
	mutated := k.shared
	if !k.switched[m.Name] {
		changed, err := k.source.Apply(m.edits())
		if err != nil {
			return err
		}
		if mutated, err = newBuild(k.dir, changed); err != nil {
			return err
		}
		defer os.RemoveAll(mutated.dir)
	}
	for _, test := range m.Tests {
		in := k.packages[test]
		if len(in) != 1 {
			return fmt.Errorf("%s must be the test of one package, and is in %q", test, in)
		}
		if _, known := k.passed[test]; !known {
			k.passed[test] = k.shared.run(ctx, in[0], test, "")
		}
		if err := k.passed[test]; err != nil {
			return fmt.Errorf("%s fails with every rule in: %w", test, err)
		}
		switch err := mutated.run(ctx, in[0], test, m.Name); {
		case err == nil:
			return fmt.Errorf("%s passes without the rule, so that a test is missing: %s", test,
				m.Rule)
		case !errors.Is(err, errFailed):
			return err
		}
	}
	return nil
}

// testPackages are the directories that have a test of each name.
func testPackages(root string) (map[string][]string, error) {
	found := map[string][]string{}
	return found, filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := os.ReadFile(name)
		for line := range bytes.Lines(text) {
			if rest, ok := bytes.CutPrefix(line, []byte("func Test")); ok {
				test, _, _ := bytes.Cut(rest, []byte("("))
				found["Test"+string(test)] = append(found["Test"+string(test)], filepath.Dir(name))
			}
		}
		return err
	})
}
