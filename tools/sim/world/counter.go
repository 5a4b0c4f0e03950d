package world

import (
	"fmt"
	"strings"
)

// Counter identifies something that runs count, to show what they have covered.
type Counter int

// Counts holds a run's counters.
type Counts [224]int

// counterGroup is a line of the summary.
type counterGroup struct {
	name     string
	Counters []Counter
}

var (
	counterGroups []*counterGroup
	counterNames  []string
)

func NewCounterGroup(name string) *counterGroup {
	g := &counterGroup{name: name}
	counterGroups = append(counterGroups, g)
	return g
}

// Add declares a counter. Only package initialization may call it.
func (g *counterGroup) Add(name string) Counter {
	c := Counter(len(counterNames))
	counterNames, g.Counters = append(counterNames, name), append(g.Counters, c)
	return c
}

func (c Counter) String() string { return counterNames[c] }

func (w *World) Count(c Counter) { w.Counts[c]++ }

func (c *Counts) Add(other *Counts) {
	for i, n := range other {
		c[i] += n
	}
}

// String lists the counters that are not 0.
func (c *Counts) String() string {
	var b strings.Builder
	for _, g := range counterGroups {
		var parts []string
		for _, k := range g.Counters {
			if c[k] != 0 {
				parts = append(parts, fmt.Sprint(c[k], " ", k))
			}
		}
		if parts != nil {
			fmt.Fprintf(&b, "%s: %s\n", g.name, strings.Join(parts, ", "))
		}
	}
	return b.String()
}

var faultEvents = NewCounterGroup("world")

var (
	countEvents            = faultEvents.Add("events")
	CountPowerCuts         = faultEvents.Add("power cuts")
	countKills             = faultEvents.Add("kills")
	countStops             = faultEvents.Add("stops")
	countDeaths            = faultEvents.Add("exits after a disk error")
	CountResets            = faultEvents.Add("resets")
	CountStalls            = faultEvents.Add("stalls")
	CountJumps             = faultEvents.Add("clock jumps")
	CountFull              = faultEvents.Add("full disks")
	CountUnequalDisks      = faultEvents.Add("unequal disks")
	CountNoRoom            = faultEvents.Add("checks of a node without room")
	CountDiskFailures      = faultEvents.Add("failed disk operations")
	countDiskShorts        = faultEvents.Add("short writes")
	countDiskTears         = faultEvents.Add("torn writes")
	countDiskDelays        = faultEvents.Add("slow disk operations")
	countDiskFlips         = faultEvents.Add("flipped bits")
	countSurfaced          = faultEvents.Add("warnings about failed disks")
	CountLost              = faultEvents.Add("lost messages between shards")
	countDoubled           = faultEvents.Add("duplicated messages between shards")
	CountCuts              = faultEvents.Add("cut links")
	CountSwallowed         = faultEvents.Add("packets lost in black holes")
	CountPauses            = faultEvents.Add("pauses")
	CountDemotions         = faultEvents.Add("demoted nodes")
	CountSlowClusters      = faultEvents.Add("slowdowns of all nodes")
	CountMoved             = faultEvents.Add("changed addresses")
	countReplacedReplicas  = faultEvents.Add("quarantined replicas")
	countCopiedReplicas    = faultEvents.Add("copied or repaired replicas")
	CountStrangers         = faultEvents.Add("second clusters")
	CountCommands          = faultEvents.Add("operator commands")
	CountOldCopies         = faultEvents.Add("old copies")
	CountRecoveries        = faultEvents.Add("recoveries of metadata")
	CountQuarantined       = faultEvents.Add("quarantined metadata logs")
	CountForced            = faultEvents.Add("forced recoveries")
	CountForcedControllers = faultEvents.Add("lost majorities")
	CountLostHistories     = faultEvents.Add("losses of history")
	CountDeletedReplicas   = faultEvents.Add("replicas deleted for space")
	CountShrunkArenas      = faultEvents.Add("shrunk arenas")
	CountDeletedTopics     = faultEvents.Add("deleted topics")
)
