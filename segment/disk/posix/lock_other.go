//go:build unix && !linux

package posix

// lockWrites does nothing: without io_uring, no write outlives its process.
func lockWrites(int) error { return nil }

func unlockWrites(int) {}
