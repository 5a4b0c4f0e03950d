// Conformance runs the conformance scenarios against one SDK. See README.md for usage.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/applications"
	"github.com/pulsemq/pulsemq/clients/conformance/goadapter"
)

// sideBySide is how many scenarios run at a time. Most of them wait most of the time.
const sideBySide = 16

func main() {
	sdk := flag.String("sdk", "go", "the SDK to test; its adapter command follows --")
	only := flag.String("run", "", "run only the scenarios whose name matches")
	verbose := flag.Bool("v", false, "print the steps of scenarios that pass, too")
	write := flag.Bool("write", false, "record the results and write results.md")
	faults := flag.String("faults", "", "run the fault table instead of the scenarios: sample or all")
	everyday := flag.String("everyday", "", "run the everyday applications instead of the scenarios: sample, all or benchmark")
	recipes := flag.String("applications", "", "run the README's recipes instead of the scenarios: build, sample or all")
	seed := flag.Uint64("seed", 1, "the seed that selects the sample of -applications")
	flag.Parse()
	var err error
	switch {
	case *recipes != "":
		err = runApplications(applications.Options{SDK: *sdk, Mode: *recipes, Seed: *seed, Verbose: *verbose}, *only)
	case *faults != "":
		err = testFaults(*sdk, flag.Args(), *faults, *only, *verbose)
	case *everyday != "":
		err = runEveryday(*sdk, flag.Args(), *everyday, *only)
	default:
		err = conform(*sdk, flag.Args(), scenarios(), *only, *verbose, *write)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "conformance:", err)
		os.Exit(1)
	}
}

func conform(sdk string, command []string, all []scenario, only string, verbose, write bool) error {
	pattern, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	chosen := slices.DeleteFunc(all, func(s scenario) bool {
		return !pattern.MatchString(s.name)
	})
	for i, s := range chosen {
		chosen[i] = s.forSDK(sdk)
	}
	if len(chosen) == 0 {
		return fmt.Errorf("no scenario matches %q", only)
	}
	return withAdapter(sdk, command, func(k *kit, tested adapter) error {
		found, err := k.runAll(tested, chosen, os.Stdout, verbose)
		switch {
		case err != nil:
			return err
		case write:
			return record(sdk, found)
		}
		return compare(sdk, found)
	})
}

// withAdapter starts a kit and the adapter of an SDK, and stops them after the test.
func withAdapter(sdk string, command []string, test func(*kit, adapter) error) error {
	if !slices.Contains(sdks, sdk) || (sdk == "go") != (len(command) == 0) {
		return fmt.Errorf("-sdk must be one of %v; every SDK except go needs an adapter command after --", sdks)
	}
	k, err := newKit()
	if err != nil {
		return err
	}
	defer k.close()
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(interrupted)
	go func() { // brokers have process groups of their own, and would stay behind
		<-interrupted
		k.close()
		os.Exit(1)
	}()
	var tested adapter = new(goadapter.Adapter)
	if len(command) > 0 {
		program, err := startAdapter(command)
		if err != nil {
			return err
		}
		defer program.close()
		tested = program
	}
	return test(k, tested)
}

// failedScenarios is an error that lists scenarios by name.
type failedScenarios []string

func (f failedScenarios) Error() string { return "these scenarios failed: " + strings.Join(f, ", ") }

// runAll runs scenarios side by side and reports on them.
func (k *kit) runAll(tested adapter, all []scenario, out io.Writer, verbose bool) (results, error) {
	var (
		running sync.WaitGroup
		mu      sync.Mutex
		found   = results{}
		counts  = map[string]int{}
		names   failedScenarios
		slots   = make(chan struct{}, sideBySide)
	)
	for i, s := range all {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			began, r := time.Now(), newRun(k, tested, i)
			err := r.run(s)
			mu.Lock()
			defer mu.Unlock()
			outcome := passed
			if errors.Is(err, errUnsupported) {
				outcome = unsupported
			} else if err != nil {
				outcome, names = failed, append(names, s.name)
				r.note("%v", err)
			}
			found[s.name] = outcome
			counts[outcome]++
			if verbose || outcome == failed {
				fmt.Fprintf(out, "--- %s %s (%.1f s)\n%s", outcome, s.name,
					time.Since(began).Seconds(), r.transcript.String())
			}
		})
	}
	running.Wait()
	fmt.Fprintf(out, "%d passed, %d failed, %d unsupported\n", counts[passed], counts[failed],
		counts[unsupported])
	if len(names) > 0 {
		return nil, names
	}
	return found, nil
}
