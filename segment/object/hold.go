package object

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// A hold keeps a cluster from deleting the objects that a restored cluster, the holder, needs. Only the
// names of its keys matter. See ADR 25.

// HoldMarkerKey returns the key that a restore writes among the original cluster's metadata. The key
// names the restored cluster (holder), so that the original can look up which objects it must keep.
func HoldMarkerKey(cluster, holder string) string { return MetadataPrefix(cluster) + "hold-" + holder }

// ParseHoldMarkerKey is like ParseDataKey, for HoldMarkerKey.
func ParseHoldMarkerKey(cluster, key string) (holder string, ok bool) {
	holder, ok = strings.CutPrefix(key, HoldMarkerKey(cluster, ""))
	return holder, ok && ValidCluster(holder)
}

// HoldPrefix returns the prefix of all keys of a hold, except for its marker.
func HoldPrefix(holder string) string { return holder + "/hold/" }

// HoldStatePrefix returns the prefix of HoldStartedKey and HoldFinishedKey. A hold that has neither has ended.
func HoldStatePrefix(holder string) string { return HoldPrefix(holder) + "state/" }

// HoldStartedKey returns a hold's first key. Until the hold is finished, it covers every object.
func HoldStartedKey(holder string) string { return HoldStatePrefix(holder) + "started" }

// HoldFinishedKey returns the key that limits a hold to its ranges.
func HoldFinishedKey(holder string) string { return HoldStatePrefix(holder) + "finished" }

// HeldRangePrefix returns the prefix of a hold's ranges in one partition.
func HeldRangePrefix(holder string, id core.PartitionID) string {
	return fmt.Sprintf("%s%020d/", HoldPrefix(holder), id)
}

// HeldRange covers the objects and pages whose last offset is in [First, Next).
type HeldRange struct {
	First, Next core.Offset
	Nonce       uint64 // only HeldObject sets it
}

// HeldObject returns the range that covers only one object or page.
func HeldObject(n Name) HeldRange { return HeldRange{n.Next - 1, n.Next, n.Nonce} }

// Key returns the key that adds the range to a hold.
func (r HeldRange) Key(holder string, id core.PartitionID) string {
	return fmt.Sprintf("%s%020d-%020d-%016x", HeldRangePrefix(holder, id), r.First, r.Next, r.Nonce)
}

// Held is the set of a partition's objects and pages that holds cover. Its zero value is empty.
type Held struct {
	All     bool // a hold is unfinished
	ranges  []HeldRange
	objects map[HeldRange]bool
}

// Add adds the range in a key. It ignores a key that HeldRange.Key could not have built.
func (h *Held) Add(holder string, id core.PartitionID, key string) {
	f := keyFields(key)
	switch r := (HeldRange{core.Offset(f[0]), core.Offset(f[1]), f[2]}); {
	case r.Key(holder, id) != key:
	case r.Nonce == 0:
		h.ranges = append(h.ranges, r)
	case h.objects == nil:
		h.objects = map[HeldRange]bool{r: true}
	default:
		h.objects[r] = true
	}
}

// Has reports whether an object or a page must be kept.
func (h *Held) Has(n Name) bool {
	return h.All || h.objects[HeldObject(n)] ||
		slices.ContainsFunc(h.ranges, func(r HeldRange) bool { return r.First < n.Next && n.Next <= r.Next })
}
