package remote

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// confirmOwner calls next once a new list shows that the bucket has the cluster's current snapshot, and
// nothing of a clone or a restore. The node's last check may be too old to justify deleting an object, or
// calling it missing. If the list keeps failing this test, the node's next check reports why.
// next is told whether that took more than one list, and which holds the list has.
func (s *session) confirmOwner(next func(retried bool, holds []port.Hold)) {
	var retry timer
	failures := 0
	retry.expire = func() {
		if s.ended {
			return
		}
		expected, current, foreign := s.Shard.RemoteStatus().Uploaded, false, false
		var holds []port.Hold
		s.list(object.MetadataPrefix(s.cluster), "", func(keys []core.BucketKey, more func()) {
			for _, k := range keys {
				name, isSnapshot := object.ParseMetadataKey(s.cluster, k.Key)
				current = current || isSnapshot && name.Epoch >= expected
				foreign = foreign || isSnapshot && !s.Shard.RemoteStatus().Owns(name.Epoch, name.Token) ||
					object.IsRestoredKey(s.cluster, k.Key)
				if holder, ok := object.ParseHoldMarkerKey(s.cluster, k.Key); ok {
					holds = append(holds, port.Hold{Holder: holder})
				}
			}
			more()
		}, func() {
			if current && !foreign {
				next(failures > 0, holds)
				return
			}
			failures++
			s.shared.setTimer(&retry, s.retryTime(failures))
		})
	}
	retry.expire()
}

// readHolds finds the objects that restored clusters need, and then calls next. The holds must have been
// listed after the sweep chose its basis. A restore that begins later needs nothing that the sweep deletes.
func (w *sweep) readHolds(holds []port.Hold, next func()) {
	if w.dry {
		next()
		return
	}
	list := func(prefix string, page func([]core.BucketKey, func()), done func()) { w.list(prefix, "", page, done) }
	port.ReadHeld(list, holds, w.ID, &w.held, next)
}

// postpone makes the next sweep look at a held object again, because its hold may have ended by then.
func (w *sweep) postpone(name object.Name) {
	w.sweeps.oldest = min(w.sweeps.oldest, name.Next)
	w.sweeps.wantFull = w.sweeps.wantFull || name.Next > w.logStart // only a full sweep finds an orphan
}
