package host

import "time"

// Usage is a process's resource use so far.
type Usage struct {
	CPU      time.Duration
	Resident int64 // current resident memory in bytes
}
