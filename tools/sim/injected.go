package main

import "fmt"

// injected counts the faults injected in a run.
type injected struct {
	powerCuts, kills, stops, deaths     int
	resets, stalls, jumps, full         int
	diskFailures, diskShorts, diskTears int // operations that were hit
	diskDelays, diskFlips               int
	surfaced                            int // disk failures that were reported
	moved, strangers                    int // changed addresses, meetings with a second cluster
	lost, doubled                       int // messages between shards
	cuts, pauses                        int // network cuts, process pauses
	orders                              int // admin commands
	oldCopies, recoveries, forced       int // starts on an old copy, fetched metadata, abandons
	deletedReplicas                     int // by followers with full disks
	quarantined, lostHistories          int // metadata logs that could not be opened, abandons that lost epochs
}

func (i *injected) add(o *injected) {
	i.powerCuts += o.powerCuts
	i.kills += o.kills
	i.stops += o.stops
	i.deaths += o.deaths
	i.resets += o.resets
	i.stalls += o.stalls
	i.jumps += o.jumps
	i.moved += o.moved
	i.strangers += o.strangers
	i.full += o.full
	i.diskFailures += o.diskFailures
	i.diskShorts += o.diskShorts
	i.diskTears += o.diskTears
	i.diskDelays += o.diskDelays
	i.diskFlips += o.diskFlips
	i.surfaced += o.surfaced
	i.cuts += o.cuts
	i.pauses += o.pauses
	i.orders += o.orders
	i.oldCopies += o.oldCopies
	i.recoveries += o.recoveries
	i.forced += o.forced
	i.deletedReplicas += o.deletedReplicas
	i.quarantined += o.quarantined
	i.lostHistories += o.lostHistories
	i.lost += o.lost
	i.doubled += o.doubled
}

func (i *injected) String() string {
	return fmt.Sprintf("%d power cuts, %d kills, %d stops, %d resets, %d stalls, %d clock jumps, %d full disks; "+
		"of disk operations %d failed, %d short, %d torn, %d late, %d flipped; a disk's failure was told %d times and ended %d processes; "+
		"of messages between shards %d lost, %d doubled; %d ways between nodes cut, %d pauses, %d orders of an operator; "+
		"%d old copies, %d recoveries of metadata, %d forced recoveries, %d changed addresses, %d second clusters, "+
		"%d replicas deleted for space, %d metadata logs quarantined, %d losses of history",
		i.powerCuts, i.kills, i.stops, i.resets, i.stalls, i.jumps, i.full,
		i.diskFailures, i.diskShorts, i.diskTears, i.diskDelays, i.diskFlips, i.surfaced, i.deaths,
		i.lost, i.doubled, i.cuts, i.pauses, i.orders, i.oldCopies, i.recoveries, i.forced,
		i.moved, i.strangers, i.deletedReplicas, i.quarantined, i.lostHistories)
}
