package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/pulsemq/pulsemq/tools/repo/overlay"
)

// testTimeout is how long one test may take: most end in a second.
const testTimeout = "5m"

// errFailed is a test that failed by itself, or was ended by a broken invariant.
var errFailed = errors.New("the test failed")

// build is a changed source and its test binaries, each compiled on first use.
type build struct {
	dir      string
	overlay  string
	binaries map[string]binary // by the package's directory
}

type binary struct {
	path string
	err  error
}

func newBuild(parent string, changed overlay.Source) (b *build, err error) {
	b = &build{binaries: map[string]binary{}}
	if b.dir, err = os.MkdirTemp(parent, ""); err != nil {
		return nil, err
	}
	b.overlay, err = changed.Write(b.dir)
	return b, err
}

func (b *build) compile(ctx context.Context, pkg string) binary {
	bin, ok := b.binaries[pkg]
	if ok {
		return bin
	}
	bin.path = filepath.Join(b.dir, fmt.Sprintf("%d.test", len(b.binaries)))
	command := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay",
		b.overlay, "-o", bin.path, ".")
	command.Dir = pkg
	if output, err := command.CombinedOutput(); err != nil {
		bin.err = fmt.Errorf("the build failed: %w\n%s", err, output)
	}
	b.binaries[pkg] = bin
	return bin
}

// run runs one test with the named mutant switched on, or with none if the name is empty.
func (b *build) run(ctx context.Context, pkg, test, mutant string) error {
	bin := b.compile(ctx, pkg)
	if bin.err != nil {
		return bin.err
	}
	command := exec.CommandContext(ctx, bin.path, "-test.paniconexit0", "-test.timeout", testTimeout,
		"-test.run", "^"+test+"$")
	command.Dir = pkg
	command.Env = append(command.Environ(), switchVariable+"="+mutant,
		"PULSEMQ_MUTANTS=1") // random tests try for longer
	output, err := command.CombinedOutput()
	var exit *exec.ExitError
	switch {
	case bytes.Contains(output, []byte("no tests to run")):
		return fmt.Errorf("%s was not run", test)
	case err == nil:
		return nil
	case !errors.As(err, &exit) || !exit.Exited() || bytes.Contains(output, []byte("panic: test timed out")):
		return fmt.Errorf("%s did not finish: %w\n%s", test, err, output)
	}
	return fmt.Errorf("%w: %s", errFailed, output)
}
