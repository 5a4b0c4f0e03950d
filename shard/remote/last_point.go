package remote

import (
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/segment/point"
)

// A partition whose tiering is turned off keeps its last restore point while it has offloaded records. Only
// that has its committed offsets and job states, and lists the objects that it has inherited.

// trimLastPoint replaces the restore points with two copies of the newest intact one up to index i, so that
// they begin at the sweep's log start. The sweep then continues.
//
// Two leaders can't delete each other's last copies, because each deletes only what it listed before its upload.
func (w *sweep) trimLastPoint(found []object.PointName, i int) {
	if i < 0 || !w.hasOffloaded() {
		w.deleteOlder(found)
		return
	}
	w.sweeps.oldest = min(w.sweeps.oldest, w.logStart+1) // the next trim needs a sweep, even if no object expires
	name := found[i]
	w.readPoint(name, make([]byte, 1), nil, func(b []byte, err error) {
		if err != nil {
			w.reportCorruptPoint(err)
			w.trimLastPoint(found, i-1)
		} else if b = point.Trim(b, w.logStart, w.Replica.KnownTrim()); b == nil { // a restore needs only the later objects
			w.deleteOlder(found)
		} else {
			w.copyPoint(name, b, nil, func(object.PointName) {
				w.copyPoint(name, b, nil, func(object.PointName) { w.deleteOlder(found) })
			})
		}
	})
}
