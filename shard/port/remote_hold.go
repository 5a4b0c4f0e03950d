package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

// Hold is a restored cluster's claim on some of this cluster's objects. See ADR 25.
type Hold struct {
	Holder string // the restored cluster's ID
	Since  int64  // in Unix milliseconds, by the bucket's clock
}

// ListFunc passes the keys under a prefix to page, which calls next to continue. It then calls done.
type ListFunc func(prefix string, page func(keys []core.BucketKey, next func()), done func())

// ReadHoldState finds out whether a hold still exists, and whether its restore has finished.
func ReadHoldState(list ListFunc, holder string, done func(exists, finished bool)) {
	started, finished := false, false
	list(object.HoldStatePrefix(holder), func(keys []core.BucketKey, next func()) {
		for _, k := range keys {
			started = started || k.Key == object.HoldStartedKey(holder)
			finished = finished || k.Key == object.HoldFinishedKey(holder)
		}
		next()
	}, func() { done(started || finished, finished) })
}

// ReadHeld adds the objects that the holds cover in a partition to held, and then calls done.
func ReadHeld(list ListFunc, holds []Hold, id core.PartitionID, held *object.Held, done func()) {
	if len(holds) == 0 || held.All {
		done()
		return
	}
	holder, readRest := holds[0].Holder, func() { ReadHeld(list, holds[1:], id, held, done) }
	ReadHoldState(list, holder, func(exists, finished bool) {
		if !finished {
			held.All = exists
			readRest()
			return
		}
		list(object.HeldRangePrefix(holder, id), func(keys []core.BucketKey, next func()) {
			for _, k := range keys {
				held.Add(holder, id, k.Key)
			}
			next()
		}, readRest)
	})
}
