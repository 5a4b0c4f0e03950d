// Mutants checks that the broker's documented guarantees are tested. Each mutant removes one rule that
// a guarantee depends on, and the tests that it lists must then fail. The source files stay unchanged.
//
//	go run ./tools/repo/mutants -list               print each rule and its tests
//	go run ./tools/repo/mutants -run generation     run the mutants whose names match
//	go run ./tools/repo/mutants -area transactions  run the mutants of one area
//	make mutants                               run all mutants
//
// A mutant finds its rule by source text and its tests by name, so both can move to another file or
// directory. This package's tests fail if either no longer exists, or if a mutant doesn't compile.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/pulsemq/pulsemq/tools/repo/overlay"
)

// mutant removes one rule from the source.
type mutant struct {
	Name      string         // short and unique; -run matches it
	Rule      string         // a sentence that states what the unchanged source guarantees
	Find, Put string         // a text that occurs exactly once in the source, and its replacement
	Also      []overlay.Edit // more edits, if the rule is enforced in several places
	Tests     []string       // the test functions that must each fail without the rule
}

// areas groups the mutants for the -area flag.
var areas = map[string][]mutant{
	"acknowledgment": acknowledgment, "recovery": recovery, "replication": replication,
	"cluster": cluster, "queues": queues, "transactions": transactions, "tiering": tiering,
	"restore": restore, "mirroring": mirroring, "pressure": pressure, "moves": moves,
	"reopening": reopening, "regressions": regressions,
}

// allMutants returns the mutants of every area.
func allMutants() (all []mutant) {
	for _, name := range slices.Sorted(maps.Keys(areas)) {
		all = append(all, areas[name]...)
	}
	return all
}

// edits returns all the changes that remove the rule.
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
		"print each rule and its tests, and run nothing")
	pattern := flags.String("run", "",
		"run only the mutants whose names match this regular expression")
	area := flags.String("area", "",
		"run only the mutants of one area: "+strings.Join(slices.Sorted(maps.Keys(areas)), ", "))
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
	chosen := allMutants()
	if *area != "" {
		chosen = slices.Clone(areas[*area])
	}
	chosen = slices.DeleteFunc(chosen, func(m mutant) bool { return !match.MatchString(m.Name) })
	if len(chosen) == 0 {
		return fmt.Errorf("no mutant matches -area %q and -run %q; -list prints them all", *area, *pattern)
	}
	if *list {
		for _, m := range chosen {
			fmt.Fprintf(out, "%s\n    %s\n    tested by %s\n", m.Name, m.Rule,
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
