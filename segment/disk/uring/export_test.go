//go:build linux

package uring

// Setups is the number of ring configurations that the driver tries.
func Setups() int { return len(setupFlags) }

// FromSetup skips the ring configurations before the given one, to mimic an older kernel. It
// returns a function that restores them.
func FromSetup(first int) (restore func()) {
	saved := setupFlags
	setupFlags = setupFlags[first:]
	return func() { setupFlags = saved }
}

// RingFD returns the ring's descriptor.
func (d *Driver) RingFD() int { return d.kernel.fd }
