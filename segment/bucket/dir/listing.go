package dir

import (
	"maps"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// listingLifetime is how long a listing's pages may come from one reading of a directory.
	listingLifetime = time.Minute

	// listingsMax limits the paused listings. Any others read their directories again for each page.
	listingsMax = 16
)

// listing holds the directories that a paged list is in the middle of. A directory is unsorted, so
// without them every page would have to read all of it. No page is older than the list's first request.
type listing struct {
	began time.Time
	dirs  map[string][]string // sorted names, by prefix
	after string              // the last key that was returned
}

func newListing() *listing { return &listing{began: time.Now(), dirs: map[string][]string{}} }

// listings holds the newest paused listing of each prefix.
type listings struct {
	mu       sync.Mutex
	byPrefix map[string]*listing
}

// resume returns the listing that a request continues, or a new one.
func (ls *listings) resume(op *core.BucketOp) *listing {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	maps.DeleteFunc(ls.byPrefix, func(_ string, l *listing) bool { return time.Since(l.began) > listingLifetime })
	if l := ls.byPrefix[op.Key]; l != nil && l.after == op.After {
		delete(ls.byPrefix, op.Key)
		return l
	}
	return newListing()
}

// pause keeps a listing for the request that continues after a key.
func (ls *listings) pause(op *core.BucketOp, after string, l *listing) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	other := ls.byPrefix[op.Key]
	if other == nil && len(ls.byPrefix) < listingsMax || other != nil && other.began.Before(l.began) {
		l.after, ls.byPrefix[op.Key] = after, l
	}
}
