// Report turns the output of go test -json back into text, and lists the tests that were skipped for a
// reason that tools/repo/test/expected-skips.txt doesn't allow. With CI=true, such a skip is a failure.
// tools/repo/test/go-test runs it, and passes on go test's own exit status.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
)

func main() {
	file := flag.String("expected", "", "the file that lists the expected skips")
	suite := flag.String("suite", "", "the test layer or make target that is running")
	verbose := flag.Bool("v", false, "print the output of every test, as go test -v does")
	flag.Parse()
	list, err := os.ReadFile(*file)
	if err == nil {
		r := &report{out: os.Stdout, verbose: *verbose, expected: expectedSkips(string(list), *suite)}
		err = run(r, os.Stdin, os.Getenv("CI") == "true")
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "FAIL\t%s: %v\n", *suite, err)
		os.Exit(1)
	}
}

func run(r *report, events io.Reader, strict bool) error {
	if err := r.read(events); err != nil || len(r.unexpected) == 0 {
		return err
	}
	fmt.Fprint(r.out, "These tests were skipped unexpectedly:\n", strings.Join(r.unexpected, ""))
	if strict {
		return errUnexpectedSkips
	}
	return nil
}
