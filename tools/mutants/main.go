// Mutants checks that the broker's safety rules are tested. The rules cover recovery,
// acknowledgments, replication, queues, transactions, tiered storage and mirroring. Each mutant removes
// one rule, and the tests that it lists must then fail. The source files stay unchanged.
//
//	go run ./tools/mutants -list            print each rule and its tests
//	go run ./tools/mutants -run generation  run the mutants whose names match
//	go run ./tools/mutants -transactions    run the mutants of transactions
//	go run ./tools/mutants -tiering         run the mutants of tiered storage and mirroring
//	make mutants                            run all mutants
//
// A mutant finds its rule by source text and its tests by name, so both can move to another file or
// directory. TestTable fails if either no longer exists.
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

// mutant removes one rule from the source.
type mutant struct {
	Name      string         // short and unique; -run matches it
	Rule      string         // a sentence that states what the unchanged source guarantees
	Find, Put string         // a text that occurs exactly once in the source, and its replacement
	Also      []overlay.Edit // more edits, if the rule is enforced in several places
	Tests     []string       // the test functions that must each fail without the rule
}

// allMutants returns the mutants of every area.
func allMutants() []mutant {
	return slices.Concat(acknowledgement, recovery, consensus, links, replication, replicatedLog,
		failover, queues, accidents, transactions, tiering)
}

var transactions = slices.Concat(transactionCoordinator, transactionPartition, transactionOffsets,
	transactionCorruption)

var tiering = slices.Concat(remoteUpload, remotePoint, remoteSweep, remoteRewrite, remoteLocal,
	remoteOperator, remoteControl, remoteClone, remoteRestore, remoteRead, mirroring, remoteSimulated)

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
	onlyTransactions := flags.Bool("transactions", false,
		"run only the mutants of transactions")
	onlyTiering := flags.Bool("tiering", false,
		"run only the mutants of tiered storage and mirroring")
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
	var chosen []mutant
	if *onlyTransactions {
		chosen = append(chosen, transactions...)
	}
	if *onlyTiering {
		chosen = append(chosen, tiering...)
	}
	if !*onlyTransactions && !*onlyTiering {
		chosen = allMutants()
	}
	chosen = slices.DeleteFunc(chosen, func(m mutant) bool { return !match.MatchString(m.Name) })
	if len(chosen) == 0 {
		return fmt.Errorf("no mutant matches %q; -list prints them", *pattern)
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
