package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/bench/fakes3"
)

const (
	// batchMax keeps a batch's histories below the 64 metadata changes that a broker accepts at once.
	batchMax = 56

	// batchTimeMax ends a batch that hangs.
	batchTimeMax = 20 * time.Minute
)

// A batch is histories of one route and kind of broker that share their brokers and their recovery, so that their waits overlap.
type batch struct {
	*options
	ctx          context.Context
	clustered    bool
	dir          string
	bucket       *fakes3.Server
	brokers      []*broker
	applications []*application
}

// runBatch returns the outcome of each history. If a shared step fails, such as the restore, only the history that
// its error names has failed. The others are neither failed nor verified.
func runBatch(ctx context.Context, o *options, histories []history) []*application {
	ctx, cancel := context.WithTimeout(ctx, batchTimeMax)
	defer cancel()
	b := &batch{options: o, ctx: ctx, clustered: histories[0].has("cluster")}
	for i, h := range histories {
		b.applications = append(b.applications, newApplication(h, i))
	}
	if f := try(func() { b.run(routeNamed(histories[0].route)) }); f != nil && !errors.Is(ctx.Err(), context.Canceled) {
		named := slices.IndexFunc(b.applications, func(a *application) bool { return strings.Contains(f.text, a.name) })
		for i, a := range b.applications {
			if a.failure == nil && (named < 0 || named == i) {
				a.failure = f
			}
		}
	}
	if o.keep {
		fmt.Printf("%s: the data and logs are in %s\n", histories[0].brokerName(), b.dir)
	} else {
		os.RemoveAll(b.dir)
	}
	return b.applications
}

func (b *batch) run(r *route) {
	b.dir = must(os.MkdirTemp("", "pulsemq-recovery-"))
	b.bucket = must(fakes3.Start(b.dir, fakes3.Speed{}))
	defer b.bucket.Close()
	defer b.stopBrokers()
	recovered := r.recover(b)
	b.each(recovered, (*application).verify)
	b.checkAlerts(recovered, false)
	b.awaitMove(recovered)
	if b.clustered {
		b.eachWithEvents(recovered, (*application).prepareOutage)
		b.beginOutage(recovered)
	}
	check(b.ctx.Err())
	for _, a := range b.applications {
		a.verified = a.failure == nil
		for _, n := range b.brokers {
			a.moves += n.moves(a.name)
		}
	}
}

func (b *batch) stopBrokers() {
	for _, n := range b.brokers {
		n.Destroy()
		for _, node := range n.Nodes {
			log, _ := os.ReadFile(node.Log) // a node that never started has none
			if _, stack, found := strings.Cut(string(log), "\npanic: "); found {
				fmt.Printf("a broker has panicked: %.2000s\n", stack)
			}
		}
	}
}

// each runs a function for all applications at once.
func (b *batch) each(n *broker, run func(*application)) {
	var all sync.WaitGroup
	for _, a := range b.applications {
		all.Go(func() { a.use(n, run) })
	}
	all.Wait()
}

// play runs phases to their end. The recovery must then preserve their results.
func (b *batch) play(n *broker, phases ...int) {
	if phases[0] == 0 && n.canPreferRacks() {
		prefer := b.pulsectl(n.address(), "cluster prefer-racks --execute "+defaultRacks)
		if n.release != "" { // this build's pulsectl rejects most earlier releases
			prefer.Path = filepath.Join(b.earlier[n.release], "pulsectl")
		}
		succeed("prefer-racks", prefer)
	}
	b.each(n, func(a *application) {
		for _, phase := range phases {
			if phase == 0 {
				a.setUp()
			}
			a.play(phase, func() {})
		}
		a.facts.protect()
	})
	if phases[len(phases)-1] > 0 {
		b.checkAlerts(n, false)
		b.awaitMove(n)
	}
}

// interrupt runs the last phase, and calls event after half of all steps. Every completed step is protected.
func (b *batch) interrupt(n *broker, event func()) {
	total := 0
	for _, a := range b.applications {
		total += len(a.phases[2])
	}
	steps := make(chan struct{}, total)
	var playing sync.WaitGroup
	defer playing.Wait()
	playing.Go(func() {
		defer close(steps)
		b.each(n, func(a *application) {
			a.play(2, func() {
				a.facts.protect()
				steps <- struct{}{}
			})
		})
	})
	for range total / 2 {
		<-steps
	}
	event()
}
