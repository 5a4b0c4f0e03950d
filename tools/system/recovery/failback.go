package main

import (
	"fmt"
	"slices"
)

const failbackRoute = "failback"

// generateForAnyRoute is like generate, but gives the failback its share of the seeds.
func generateForAnyRoute(seed int) history {
	h := generate(seed)
	if seed%len(routes) == len(pairRoutes) {
		h.route = failbackRoute
	}
	return h
}

// failbackHistories returns the route's fixed histories. They have every feature and action, but not every pair.
func failbackHistories() (chosen []history) {
	const generated = 10
	for seed := 0; len(chosen) < generated; seed++ {
		if h := generate(seed); !h.has("cluster") {
			h.route = failbackRoute
			chosen = append(chosen, h)
		}
	}
	for _, text := range []string{
		"compact-delete tiering two-groups send:0 pause:0 cron:0 delay:0 / send:1 delay:1 / delay:2",
		"two-groups send:0 pause:1 work:3 resume:0 cron:0 / finish:0 requeue:0 reset:0 cron:0 / send:2",
		"cluster pinned offline-commits partitions tiering send:0 kafka-commit:0 reassign:0 work:0 / transaction:2 delay:0 / kafka-commit:1 pause:0",
	} {
		chosen = append(chosen, must(parseHistory(failbackRoute+":0 "+text)))
	}
	return chosen
}

// failBack makes a planned round trip as the manual describes it. The first phase runs at home, and the others at
// the second site. The mirror back starts only after the second phase, so home has some catching up to do.
// Nothing may be lost or repeated, and home must keep the settings that no mirror copies.
func (b *batch) failBack() *broker {
	home, away := b.start(b.newBroker("home")), b.start(b.newBroker("away"))
	for _, a := range b.applications {
		for phase := 1; phase < len(a.phases); phase++ { // pins belong to a cluster
			a.phases[phase] = slices.DeleteFunc(slices.Clone(a.phases[phase]), func(s step) bool { return s.action == "reassign" })
		}
	}
	load := b.startTraffic(home, away)
	defer load.stop()
	b.play(home, 0)
	markedAtHome := slices.DeleteFunc(slices.Clone(b.applications), func(a *application) bool {
		return !a.facts.get(resetName).may(marked)
	})
	stop := b.startMirror(home, away)
	defer func() { stop() }()
	b.switchSites(home, away, load)
	stop()

	b.play(away, 1)
	stop = b.startMirror(away, home)
	b.play(away, 2)
	b.switchSites(away, home, load)
	stop()
	load.verify(home)
	load.stop()
	away.kill()
	for _, a := range b.applications {
		a.copyReset()
	}
	for _, a := range markedAtHome { // a mark stays until the mirror writes another offset
		a.facts.get(resetName).allow(marked)
	}
	return home
}

// switchSites demotes the active site and promotes its standby, while the traffic runs.
func (b *batch) switchSites(active, standby *broker, load *traffic) {
	load.awaitWork(active)
	load.awaitCopy(standby)
	client := active.connect()
	defer client.Close()
	b.each(standby, func(a *application) {
		a.awaitCopy(client.Admin())
		a.acceptDifferences()
	})
	succeed("demotion", b.pulsectl(active.address(), fmt.Sprint("mirror demote --execute --wait ", patience)))
	b.promote(active, standby)
	load.awaitWork(standby)
}
