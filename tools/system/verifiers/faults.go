package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

type kind string

const (
	kill       kind = "kill"
	pause      kind = "pause"
	disconnect kind = "disconnect"
	recreate   kind = "recreate"
	upgrade    kind = "upgrade"
	finalize   kind = "finalize"
)

// A role selects a node when a step starts. Leaders move back slowly, so a random node would often be idle.
type role string

const controller role = "the controller"

func coordinator(group string) role { return role("the coordinator of " + group) }
func leader(partition int) role     { return role(fmt.Sprint("the leader of partition ", partition)) }
func numbered(node int) role        { return role(fmt.Sprint("node ", node)) }

// untilFailover is the length of a fault that ends only when all clients have made progress without the node.
const untilFailover time.Duration = -1

// A step is a fault or a part of the upgrade.
type step struct {
	kind   kind
	target role
	length time.Duration
}

func (s step) String() string {
	switch {
	case s.kind == finalize:
		return "finalize the upgrade"
	case s.kind == upgrade:
		return fmt.Sprint("upgrade ", s.target)
	case s.length == untilFailover:
		return fmt.Sprintf("%s %s until the clients fail over", s.kind, s.target)
	}
	return fmt.Sprintf("%s %s for %v", s.kind, s.target, s.length)
}

// plan returns count random faults. The steps of the upgrade are spread over the first quarter of them.
func plan(seed uint64, count int) []step {
	random := rand.New(rand.NewPCG(seed, 0))
	// A new address is rare, because clients can take 30 seconds to resolve it.
	kinds := append(slices.Repeat([]kind{kill, pause, disconnect}, 3), recreate)
	var steps []step
	for range count {
		roles := []role{controller, coordinator(consumer), coordinator(shareConsumer),
			leader(random.IntN(partitions)), numbered(1 + random.IntN(nodes))}
		steps = append(steps, step{kinds[random.IntN(len(kinds))], roles[random.IntN(len(roles))], randomLength(random)})
	}
	steps = slices.Insert(steps, count/4, step{kind: finalize})
	for node := nodes; node > 0; node-- {
		steps = slices.Insert(steps, count/4*node/(nodes+1), step{kind: upgrade, target: numbered(node)})
	}
	return steps
}

// randomLength returns lengths on both sides of the 1.5 seconds after which a silent node counts as down.
func randomLength(random *rand.Rand) time.Duration {
	switch percent := random.IntN(100); {
	case percent < 40:
		return time.Duration(100+random.IntN(1400)) * time.Millisecond
	case percent < 95:
		return time.Duration(1500+random.IntN(4500)) * time.Millisecond
	}
	return untilFailover
}

// inject starts a fault, waits for its length, and ends it.
func (r *run) inject(ctx context.Context, s step, node int) error {
	c, name := r.cluster, nodeName(node)
	command := func(arguments ...string) func() error {
		return func() error {
			_, err := docker(ctx, arguments...)
			return err
		}
	}
	var start, end func() error
	switch s.kind {
	case kill:
		start, end = command("kill", name), command("start", name)
	case pause:
		start, end = command("pause", name), command("unpause", name)
	case disconnect:
		start = command("network", "disconnect", network, name)
		end = command("network", "connect", "--ip", c.addresses[node], network, name)
	case recreate:
		c.changeAddress(node)
		start, end = command("kill", name), func() error { return c.replace(ctx, node) }
	case upgrade:
		c.programs[node] = currentPrograms
		start, end = func() error { return stopCleanly(ctx, name) }, func() error { return c.replace(ctx, node) }
	case finalize:
		return c.finalize(ctx)
	}
	if err := start(); err != nil {
		return err
	}
	if started := time.Now(); s.length == untilFailover {
		if err := r.awaitProgress(ctx); err != nil {
			return err
		}
		fmt.Printf("failed over in %.1fs, ", time.Since(started).Seconds())
	} else {
		time.Sleep(s.length)
	}
	return end()
}
