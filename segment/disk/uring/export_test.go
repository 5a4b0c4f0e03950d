//go:build linux

package uring

// Setups is how many ways there are to make a ring.
func Setups() int { return len(setupFlags) }

// FromSetup leaves out the ways before the given one, as an older kernel does, and
// returns what undoes it.
func FromSetup(first int) (restore func()) {
	saved := setupFlags
	setupFlags = setupFlags[first:]
	return func() { setupFlags = saved }
}
