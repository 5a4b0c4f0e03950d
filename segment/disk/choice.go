package disk

import "github.com/pulsemq/pulsemq/core"

// Choice is the driver selected for a requested one.
type Choice struct {
	// Driver is core.DiskUring or core.DiskPosix.
	Driver core.DiskChoice
	// Refused is the reason io_uring is not used although it was requested, or nil. The caller logs
	// it as a single warning.
	Refused error
}
