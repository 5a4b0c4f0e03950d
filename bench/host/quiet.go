package host

import (
	"context"
	"os"
	"time"
)

const (
	// quietMost limits the wait for a disk. A broker frees deleted data within half this time.
	quietMost = time.Minute

	// quietLook is the time between checks. The disk is quiet after quietLooks idle checks in a
	// row.
	quietLook  = 40 * time.Millisecond
	quietLooks = 5

	// quietBytes is how much the free space may grow between two checks on an idle disk.
	quietBytes = 4 << 20

	// On a quiet disk, an fsync takes at most quietTimes the fastest one seen, plus quietSlack.
	quietTimes = 4
	quietSlack = time.Millisecond
)

// Quiet waits up to quietMost until a directory's disk has finished earlier deletions. Freeing
// gigabytes in the background keeps a drive busy for seconds.
func Quiet(ctx context.Context, dir string) error {
	file, err := os.CreateTemp(dir, ".pulsebench-quiet-")
	if err != nil {
		return err
	}
	defer file.Close()
	if err := os.Remove(file.Name()); err != nil {
		return err
	}
	before, err := FreeBytes(dir)
	if err != nil {
		return err
	}
	shortest := quietMost
	for begun, quiet := time.Now(), 0; quiet < quietLooks && time.Since(begun) < quietMost; {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(quietLook):
		}
		free, err := FreeBytes(dir)
		if err != nil {
			return err
		}
		looked := time.Now()
		if _, err := file.WriteAt([]byte{byte(quiet)}, 0); err != nil {
			return err
		}
		if err := file.Sync(); err != nil {
			return err
		}
		took := time.Since(looked)
		shortest = min(shortest, took)
		if quiet++; free > before+quietBytes || took > quietTimes*shortest+quietSlack {
			quiet = 0
		}
		before = free
	}
	return nil
}
