package main

import "github.com/pulsemq/pulsemq/tools/system/process"

// A cache is a consumer group that runs at both sites on purpose, and needs every message at each. It already reads at
// the standby when it starts at the active site. The ledger treats it as two groups with one name.

// exceptCaches lets the caches run at a standby.
const exceptCaches = " --exclude-group cache-*"

func (w *world) startCache(kind, topic string, mirrorDown bool) {
	w.bringBack()
	w.retireCaches()
	w.awaitStandby()
	first, second := w.newGroup(kind, topic), w.newGroup(kind, topic)
	first.name = "cache-" + first.name
	first.home, second.home, second.name = w.standby, w.active, first.name
	w.caches = []*group{first, second}
	w.send(partition{topic, 0}, 1)
	first.startAt(first.home)
	w.settle(first)
	if mirrorDown {
		w.killMirrorsInto(w.standby)
	}
	second.startAt(second.home)
	w.await("idle group", func() error {
		return process.Want(len(w.active.committed(second.name, topic)) > 0, "group %s has not committed at site %s", second.name, w.active.name)
	})
	w.awaitMirrorRound()
}

// retireCaches checks that the caches get all their messages. It then stops them.
func (w *world) retireCaches() {
	for _, g := range w.caches {
		w.ensureMirror()
		w.settle(g)
	}
	w.stopCaches()
}

func (w *world) stopCaches() {
	for _, g := range w.caches {
		g.stopAt(g.home)
	}
	w.caches = nil
}
