package applications

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"time"
)

// casesMax is how many cases run at a time. They wait most of the time, so memory sets this limit.
const casesMax = 32

// sampleSize keeps the sample of the slowest runtime, Spring Boot, under half a minute on two cores.
const sampleSize = 5

// Options select the cases to run.
type Options struct {
	SDK     string
	Mode    string // build, sample or all
	Seed    uint64 // selects the sample
	Only    *regexp.Regexp
	Verbose bool
}

// testCase is a program and an event that happens to it.
type testCase struct {
	program program
	event   event
}

func (c testCase) name() string { return c.program.fullName() + "/" + c.event.name }

// Run builds the programs of an SDK, and runs the selected cases.
func Run(ctx context.Context, o Options, out io.Writer) error {
	if !slices.Contains([]string{"build", "sample", "all"}, o.Mode) {
		return fmt.Errorf("-applications is %q, but must be build, sample or all", o.Mode)
	}
	p, err := openProject(o.SDK)
	if err != nil {
		return err
	}
	cases := p.cases()
	known, err := readKnownFaults(filepath.Join(p.recipes, knownFaultsFile), cases)
	if err != nil {
		return err
	}
	cases = slices.DeleteFunc(cases, func(c testCase) bool { return !o.Only.MatchString(c.name()) })
	if o.Mode == "sample" {
		cases = sample(cases, o.SDK, o.Seed)
	}
	if len(cases) == 0 {
		return fmt.Errorf("no case matches %q", o.Only)
	}
	if err := p.build(ctx); err != nil || o.Mode == "build" {
		return err
	}
	return p.runCases(ctx, cases, known, o.Verbose, out)
}

// cases returns every case. The long ones come first, so that the others run while they wait.
func (p *project) cases() []testCase {
	var long, quick []testCase
	for _, program := range p.programs {
		for _, e := range events {
			switch {
			case !e.appliesTo(program):
			case e.long:
				long = append(long, testCase{program, e})
			default:
				quick = append(quick, testCase{program, e})
			}
		}
	}
	return append(long, quick...)
}

// sample returns cases with different short events, and with as many different programs as possible.
// Each SDK gets other events from the same seed.
func sample(cases []testCase, sdk string, seed uint64) (chosen []testCase) {
	cases = slices.Clone(cases)
	random := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(sdk)))))
	random.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
	for _, reusePrograms := range []bool{false, true} {
		for _, c := range cases {
			overlaps := func(other testCase) bool {
				return other.event.name == c.event.name || !reusePrograms && other.program == c.program
			}
			if len(chosen) < sampleSize && !c.event.long && !slices.ContainsFunc(chosen, overlaps) {
				chosen = append(chosen, c)
			}
		}
	}
	return chosen
}

func (p *project) runCases(ctx context.Context, cases []testCase, known knownFaults, verbose bool, out io.Writer) error {
	var (
		running sync.WaitGroup
		mu      sync.Mutex
		counts  = map[string]int{}
		slots   = make(chan struct{}, casesMax)
		starts  = make(startLimit, runtime.NumCPU())
	)
	for _, c := range cases {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			t := &trial{project: p, program: c.program, starts: starts}
			violations, err := t.run(ctx, c.event)
			<-slots
			outcome, details := judge(known.surprises(c.name(), violations), violations, err)
			mu.Lock()
			defer mu.Unlock()
			counts[outcome]++
			if outcome != passed || verbose {
				fmt.Fprintf(out, "--- %s %s (%.1f s)\n", outcome, c.name(), time.Since(t.began).Seconds())
			}
			for _, detail := range details {
				fmt.Fprintln(out, "   ", detail)
			}
			if outcome == failed || verbose {
				fmt.Fprint(out, t.report())
			}
		})
	}
	running.Wait()
	fmt.Fprintf(out, "%d passed, %d failed, %d known faults\n", counts[passed], counts[failed], counts[knownToFail])
	if counts[failed] > 0 {
		return fmt.Errorf("some applications failed; their programs are in %s", p.dir)
	}
	return ctx.Err()
}

// The outcomes of a case.
const (
	passed      = "passed"
	failed      = "failed"
	knownToFail = "known"
)

func judge(surprises []string, violations []violation, err error) (outcome string, details []string) {
	switch {
	case err != nil:
		return failed, []string{"the case could not run: " + err.Error()}
	case len(surprises) > 0:
		return failed, surprises
	case len(violations) == 0:
		return passed, nil
	}
	for _, v := range violations {
		details = append(details, v.Error())
	}
	return knownToFail, details
}
