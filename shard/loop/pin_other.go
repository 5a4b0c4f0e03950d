//go:build !linux

package loop

// pinThread does nothing where threads cannot be pinned.
func pinThread(int) error { return nil }
