package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// dimension is something that a broker can have many of.
type dimension struct {
	name string
	n    int
	// prepare creates the topics, and returns a function that makes a kind's clients. The first client gets the
	// messages.
	prepare func(s *scene, n int) func(kind string) []*actor
}

var dimensions = []dimension{
	{"partitions", 200, func(s *scene, n int) func(string) []*actor { return alone(s, s.createTopics("t", 1, n)) }},
	{"topics", 50, func(s *scene, n int) func(string) []*actor { return alone(s, s.createTopics("t", n, 1)) }},
	{"groups", 30, func(s *scene, n int) func(string) []*actor { return crowd(s, n, false) }},
	{"connections", 30, func(s *scene, n int) func(string) []*actor { return crowd(s, n, true) }},
}

func alone(s *scene, topics []topic) func(string) []*actor {
	return func(kind string) []*actor { return []*actor{s.newActor(kind, topics)} }
}

// crowd adds n clients of a quiet topic to the active one.
func crowd(s *scene, n int, oneGroup bool) func(string) []*actor {
	topics := s.createTopics("t", 2, 1)
	return func(kind string) []*actor {
		actors := []*actor{s.newActor(kind, topics[:1])}
		for i := range n {
			a := s.newActor(fmt.Sprint(kind, i), topics[1:])
			if actors = append(actors, a); oneGroup {
				a.group = kind + "-crowd"
			}
		}
		return actors
	}
}

var phases = [...]string{"start", "idle", "steady", "stop"}

const (
	// linearMax is how much ten times the size may cost if the work is linear, and constantMax if it is constant.
	linearMax, constantMax = 20, 2
	// turnSteps is the length of a turn that is acceptable at any size. A turn has several time slices.
	turnSteps = 6 * int64(port.ForegroundSlice) / stepNanos
	// steadySteps is how many messages a client handles. The cheapest counts, which leaves out periodic work.
	steadySteps = 9
	// settleNanos is added to a start and a stop, so that they include the periodic work that they cause.
	settleNanos = 2e9
)

// live runs a kind's clients through all phases.
func (s *scene) live(k kind, actors []*actor) (used [len(phases)]usage) {
	scripts, active := map[*actor]script{}, actors[0]
	used[0] = s.measure(func() {
		s.run(func(a *actor) { a.connect(k.kafka); scripts[a] = k.start(a) }, actors...)
		s.sleep(settleNanos)
	})
	requests, end := active.requests, s.Clock.Elapsed+1e9
	used[1] = s.measure(func() {
		s.run(func(a *actor) {
			for k.role == consumer && s.Clock.Elapsed < end {
				scripts[a].step()
			}
		}, actors...)
		s.sleep(max(0, end-s.Clock.Elapsed))
	})
	used[1].requests = active.requests - requests

	var steps []usage
	for range steadySteps {
		steps = append(steps, s.measure(func() { s.step(k, active, scripts[active]) }))
	}
	longest := slices.MaxFunc(steps, func(a, b usage) int { return cmp.Compare(a.longestTurn, b.longestTurn) })
	used[2] = slices.MinFunc(steps, func(a, b usage) int { return cmp.Compare(a.steps, b.steps) })
	used[2].longestTurn, used[2].hotInTurn = longest.longestTurn, longest.hotInTurn

	used[3] = s.measure(func() {
		s.run(func(a *actor) {
			if stop := scripts[a].stop; stop != nil {
				stop()
			}
			a.wire.HangUp(false)
		}, actors...)
		s.sleep(settleNanos)
	})
	return used
}

// step has a client do one unit of work. A consumer gets a new message.
func (s *scene) step(k kind, a *actor, script script) {
	if k.role != consumer {
		s.run(func(*actor) { script.step() }, a)
		return
	}
	before := a.received
	s.run(func(b *actor) {
		if b == s.feeder {
			b.produce(partition{a.topics[0], 0}, s.batch(1), nil)
		}
		for b == a && a.received == before {
			script.step()
		}
	}, a, s.feeder)
}

// checkGrowth compares the work of a kind of client at two sizes.
func (r *results) checkGrowth(k kind, d dimension) error {
	var used [2][len(phases)]usage
	for i, n := range []int{d.n, 10 * d.n} {
		err := runScene(2*core.GiB, func(s *scene) {
			clients := d.prepare(s, n)
			if k.role == observer { // give it groups to look at
				s.run(func(a *actor) { a.connect(false); worker(a) }, clients("observed")...)
			}
			s.sleep(settleNanos)
			used[i] = s.live(k, clients(k.name))
		})
		if err != nil {
			return fmt.Errorf("%d %s: %w", n, d.name, err)
		}
	}
	for p, phase := range phases {
		small, large, name := used[0][p], used[1][p], k.name+"/"+d.name+"/"+phase
		growth := int64(linearMax)
		listsAll := k.name == sessionlessKind && (d.name == "partitions" || d.name == "topics")
		if phase == "steady" && k.role != observer && !listsAll {
			growth = constantMax
		}
		r.check(name+"/work", large.steps, growth*small.steps, "steps, up from %d, most at %s", small.steps, large.hot)
		r.check(name+"/turn", large.longestTurn, max(turnSteps, constantMax*small.longestTurn),
			"steps in one turn, up from %d, most at %s", small.longestTurn, large.hotInTurn)
		if phase == "idle" {
			r.check(name+"/requests", int64(large.requests), int64(constantMax*small.requests), "requests, up from %d", small.requests)
		}
	}
	return nil
}
