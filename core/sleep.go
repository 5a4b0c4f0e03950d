package core

import (
	"context"
	"time"
)

// Sleep waits for a duration. It returns false if ctx ends first. A shard must not call it.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
