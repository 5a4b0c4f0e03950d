package main

import "strconv"

// An action is a kind of step. README.md describes each one.
type action struct {
	arguments [][]string // the values that each argument can have
	run       func(w *world, arguments []string)
}

var (
	topics           = []string{"orders", "events"}
	partitionNumbers = []string{"0", "1"}
	groupAges        = []string{"oldest", "newest"}
	oldMirrorChoices = []string{"stop-old", "keep-old"}
)

var actions = map[string]action{
	"send": {[][]string{topics, partitionNumbers}, func(w *world, a []string) {
		w.send(partitionNamed(a[0], a[1]), 3)
	}},
	"send-all": {nil, func(w *world, _ []string) { w.sendToAll() }},
	"schedule": {nil, func(w *world, _ []string) { w.schedule() }},
	"settle":   {nil, func(w *world, _ []string) { w.settleAll() }},

	"join": {[][]string{clientKinds, {"earliest", "latest"}, topics, {activeFirst, standbyFirst, activeOnly}}, func(w *world, a []string) {
		w.join(a[0], a[1] == "latest", a[2], a[3])
	}},
	"stop":  {[][]string{groupAges}, func(w *world, a []string) { w.withGroup(a[0] == "newest", w.stopGroup) }},
	"start": {[][]string{groupAges}, func(w *world, a []string) { w.withGroup(a[0] == "newest", w.startGroup) }},
	"cache": {[][]string{consumerKinds, topics, {mirrorUp, mirrorDown}}, func(w *world, a []string) {
		w.startCache(a[0], a[1], a[2] == mirrorDown)
	}},
	"reprocess": {[][]string{{sdkKind, classicKind, workerKind}, {sameKind, otherKind, deleteOffset}, topics, {mirrorUp, mirrorDown, mirrorRestart}},
		func(w *world, a []string) { w.reprocess(a[0], a[1], a[2], a[3]) }},
	"commit": {[][]string{topics, partitionNumbers, {"0", "-1", "-2"}}, func(w *world, a []string) {
		w.rewindBookmark(partitionNamed(a[0], a[1]), int64(number(a[2])))
	}},

	"mirror":      {nil, func(w *world, _ []string) { w.restartMirror() }},
	"mirror-stop": {nil, func(w *world, _ []string) { w.interruptMirror() }},

	"switch": {[][]string{oldMirrorChoices, {"mirror-now", "mirror-later"}}, func(w *world, a []string) {
		w.switchAsPlanned(a[0] == "keep-old", a[1] == "mirror-now")
	}},
	"cancel": {nil, func(w *world, _ []string) { w.cancelSwitch() }},
	"failover": {[][]string{oldMirrorChoices, {crashed, crashed, disksLost, rebuilt}}, func(w *world, a []string) {
		w.failOver(a[0] == "keep-old", a[1])
	}},
	"diverge": {[][]string{{trimmed, discarded}}, func(w *world, a []string) { w.diverge(a[0]) }},
	"return":  {nil, func(w *world, _ []string) { w.bringBack() }},
}

func number(text string) int { return must(strconv.Atoi(text)) }

func partitionNamed(topic, text string) partition { return partition{topic, uint32(number(text))} }
