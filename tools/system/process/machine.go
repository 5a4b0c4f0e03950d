package process

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// Delays are the longest delays that the machine caused during a watch.
type Delays struct{ Sleep, Sync time.Duration }

// Total is how much the machine may have added to one durable write.
func (d Delays) Total() time.Duration { return d.Sleep + d.Sync }

func (d Delays) String() string {
	return fmt.Sprintf("sleeps overran by up to %v, and an fsync took up to %v",
		d.Sleep.Round(time.Millisecond), d.Sync.Round(time.Millisecond))
}

// WatchMachine helps to distinguish a stalled machine from a slow broker. It repeatedly sleeps and
// syncs a file in the directory. The function that it returns ends the watch.
func WatchMachine(ctx context.Context, dir string) (end func() Delays, err error) {
	f, err := os.Create(filepath.Join(dir, "machine-watch"))
	if err != nil {
		return nil, err
	}
	const pause = 100 * time.Millisecond
	ctx, cancel := context.WithCancel(ctx)
	var longest Delays
	var watcher sync.WaitGroup
	began := time.Now()
	watcher.Go(func() {
		defer f.Close()
		for done := false; !done; {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				done = true
			}
			woke := time.Now()
			_, _ = f.WriteAt([]byte{1}, 0) // only the time counts
			_ = f.Sync()
			synced := time.Now()
			longest.Sleep = max(longest.Sleep, woke.Sub(began)-pause)
			longest.Sync = max(longest.Sync, synced.Sub(woke))
			began = synced
		}
	})
	return func() Delays {
		cancel()
		watcher.Wait()
		return longest
	}, nil
}
