package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/pulsemq/pulsemq/tools/overlay"
)

// testTimeout is how long one test may take: most end in a second.
const testTimeout = "5m"

// kill runs the tests of each mutant with its rule in the source and with the rule taken out.
func kill(ctx context.Context, root string, mutants []mutant, out io.Writer) error {
	packages, err := testPackages(root)
	if err != nil {
		return err
	}
	var bad []string
	passed := map[string]error{} // with every rule in
	for _, m := range mutants {
		err := killOne(ctx, root, &m, packages, passed)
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

func killOne(ctx context.Context, root string, m *mutant, packages map[string][]string,
	passed map[string]error) error {
	folder, err := os.MkdirTemp("", "pulsemq-mutant-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	laid, err := overlay.Write(root, folder, m.edits())
	if err != nil {
		return err
	}
	for _, test := range m.Tests {
		in := packages[test]
		if len(in) != 1 {
			return fmt.Errorf("%s must be the test of one package, and is in %q", test, in)
		}
		if _, known := passed[test]; !known {
			passed[test] = runTest(ctx, root, in[0], test)
		}
		if err := passed[test]; err != nil {
			return fmt.Errorf("%s fails with every rule in: %w", test, err)
		}
		err := runTest(ctx, root, in[0], test, "-overlay", laid)
		switch {
		case err == nil:
			return fmt.Errorf("%s passes without the rule, so that a test is missing: %s", test,
				m.Rule)
		case !errors.Is(err, errFailed):
			return err
		}
	}
	return nil
}

// errFailed is a test that failed by itself, or was ended by a broken invariant.
var errFailed = errors.New("the test failed")

func runTest(ctx context.Context, root, folder, test string, flags ...string) error {
	arguments := append([]string{"test", "-count=1", "-vet=off", "-timeout", testTimeout, "-run",
		"^" + test + "$"}, flags...)
	command := exec.CommandContext(ctx, "go", append(arguments, ".")...)
	command.Dir = folder
	command.Env = append(command.Environ(), "PULSEMQ_MUTANTS=1") // random tests try for longer
	said, err := command.CombinedOutput()
	switch {
	case bytes.Contains(said, []byte("no tests to run")):
		return fmt.Errorf("%s was not run", test)
	case err == nil:
		return nil
	case bytes.Contains(said, []byte("\npanic: test timed out")) ||
		!bytes.Contains(said, []byte("\nFAIL\t")) || bytes.Contains(said, []byte("[build failed]")):
		return fmt.Errorf("%s came to no end of its own: %w\n%s", test, err, said)
	}
	return fmt.Errorf("%w: %s", errFailed, said)
}

// testPackages are the folders that have a test of each name.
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
