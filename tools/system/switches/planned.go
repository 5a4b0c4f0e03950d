package main

import (
	"fmt"
	"slices"
)

// These steps follow "Switch sites as planned" in docs/operations/mirroring.md.

func (w *world) switchAsPlanned(keepOldMirror, startNewMirror bool) {
	w.checkAndDemote()
	w.active, w.standby = w.standby, w.active
	w.active.serving.Store(true)
	w.active.order("promotion", fmt.Sprint("mirror promote --execute --quiet-period 250ms --wait ", patience, mirrorPace, exceptCaches, w.standby.from()))
	w.active.checkScheduled(w.standby)
	w.retireMirrors(keepOldMirror)
	w.moveGroups()
	w.checkBookmarks()
	if startNewMirror {
		w.ensureMirror()
	}
}

func (w *world) cancelSwitch() {
	w.checkAndDemote()
	w.active.serving.Store(true)
	w.force("canceling")
	w.moveGroups()
	w.checkBookmarks()
}

// force promotes the active site without its source. If no consumer is waiting there, the command needn't wait for any.
func (w *world) force(what string) {
	line := "mirror promote --force --execute" + exceptCaches
	if !slices.ContainsFunc(w.groups, func(g *group) bool { return g.consumers[w.active] != nil }) {
		line += " --quiet-period 0 --wait 1ms"
	}
	w.active.order(what, line)
}

// checkAndDemote performs the manual's first two steps. The consumers that must stop for the demotion then start again,
// and wait.
func (w *world) checkAndDemote() {
	w.bringBack()
	w.retireCaches()
	w.awaitStandby()
	for _, g := range w.groups {
		if g.kind == classicKind || g.placement == activeOnly {
			w.stopWorking(g)
		}
	}
	w.demote(w.active)
	for _, g := range w.groups {
		w.startWaiting(g, w.active)
	}
}

func (w *world) demote(s *site) {
	s.order("demotion", fmt.Sprint("mirror demote --execute --wait ", patience, exceptCaches))
	s.serving.Store(false)
}

// moveGroups starts the groups that had no consumer waiting at the promoted site.
func (w *world) moveGroups() {
	for _, g := range w.groups {
		w.startWorking(g)
	}
}
