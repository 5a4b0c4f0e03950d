// Mutants shows that the tests hold the rules of recovery, of acknowledgement and of what nodes
// agree on: it takes one rule at a time out of the source and requires the tests that are said to
// hold it to fail.
//
//	go run ./tools/mutants -list            each rule, and the tests that hold it
//	go run ./tools/mutants -run generation  the mutants whose name matches
//	make mutants                            all of them
//
// A rule and its tests are known by their texts and names alone, so that both may move to another
// file or folder. A test in this folder fails when one of them is gone.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/pulsemq/pulsemq/tools/overlay"
)

// mutant takes one rule out of the source.
type mutant struct {
	Name      string         // short and unique; -run matches it
	Rule      string         // a sentence: what holds while the mutant is not there
	Find, Put string         // a text that the source holds once, and what takes its place
	Also      []overlay.Edit // for a rule that stands in two places
	Tests     []string       // functions that must each fail
}

// edits are all changes that take the rule out.
func (m *mutant) edits() []overlay.Edit {
	return append([]overlay.Edit{{Find: m.Find, Put: m.Put}}, m.Also...)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, arguments []string, out io.Writer) error {
	flags := flag.NewFlagSet("mutants", flag.ContinueOnError)
	list := flags.Bool("list", false,
		"print the rules and the tests that hold them, and run nothing")
	pattern := flags.String("run", "",
		"only the mutants whose name matches this regular expression")
	if err := flags.Parse(arguments); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return nil
		}
		return err
	}
	match, err := regexp.Compile(*pattern)
	if err != nil {
		return err
	}
	chosen := slices.DeleteFunc(slices.Concat(acknowledgement, recovery, consensus, links,
		replication, replicatedLog, failover, queues, accidents),
		func(m mutant) bool {
			return !match.MatchString(m.Name)
		})
	if len(chosen) == 0 {
		return fmt.Errorf("no mutant matches %q; -list prints them", *pattern)
	}
	if *list {
		for _, m := range chosen {
			fmt.Fprintf(out, "%s\n    %s\n    held by %s\n", m.Name, m.Rule,
				strings.Join(m.Tests, ", "))
		}
		return nil
	}
	root, err := overlay.Root(ctx)
	if err != nil {
		return err
	}
	return kill(ctx, root, chosen, out)
}
