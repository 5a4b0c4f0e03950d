package main

import "math/rand/v2"

type generator struct {
	*rand.Rand
	history
}

// generate returns a seed's history. It has up to three switches, each with ordinary work before it and messages right
// after it. Most steps touch one partition, so the others stay quiet.
func generate(seed int) history {
	g := &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
	g.addSome(3, "send", "send", "mirror")
	g.add("join", "join")
	if seed%3 == 2 { // in the others, a site can be promoted without a schedule topic
		g.add("schedule")
	}
	for range 1 + g.IntN(3) {
		if seed%4 == 3 {
			g.add("cache", "send-all")
		}
		g.addWork()
		switch g.IntN(7) {
		case 0:
			g.add("cancel")
		case 1:
			g.add("mirror-stop", "send", "schedule", "failover", "send")
		case 2:
			g.add("failover", "send-all")
		default:
			g.add("switch")
		}
		g.addSome(2, "send", "send-all", "send-all", "join")
		if g.IntN(2) == 0 {
			g.add("return")
		}
	}
	if seed >= sampleSeeds && g.IntN(8) == 0 { // the sample has shorter histories for this
		g.add("diverge", "switch")
	}
	return g.history
}

func (g *generator) addWork() {
	g.addSome(5, "send", "send", "send", "join", "join", "join", "stop", "start", "commit", "commit", "mirror", "mirror-stop", "settle")
	if g.IntN(4) == 0 {
		g.add("reprocess")
	}
}

// addSome adds from one to countMax steps, each of which is one of the given actions.
func (g *generator) addSome(countMax int, names ...string) {
	for range 1 + g.IntN(countMax) {
		g.add(g.pick(names))
	}
}

// add adds a step with random arguments for each action.
func (g *generator) add(names ...string) {
	for _, name := range names {
		s := step{name}
		for _, values := range actions[name].arguments {
			s = append(s, g.pick(values))
		}
		g.steps = append(g.steps, s)
	}
}

func (g *generator) pick(values []string) string { return values[g.IntN(len(values))] }
