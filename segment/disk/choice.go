package disk

import "github.com/pulsemq/pulsemq/core"

// Choice is the result of selecting a disk driver.
type Choice struct {
	// Driver is core.DiskUring or core.DiskPosix.
	Driver core.DiskChoice
	// Unavailable is the reason core.DiskAuto did not select io_uring, or nil. The caller logs it
	// as a single warning.
	Unavailable error
}
