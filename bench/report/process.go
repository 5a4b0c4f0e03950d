package report

import (
	"runtime"
	"syscall"
	"time"
)

// CPUTime is how long this process has kept processors busy so far. Beside a broker on the
// same machine it tells how much of the load is the load client's own.
func CPUTime() time.Duration {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// ResidentPeak is the most memory that this process has had so far, in bytes.
func ResidentPeak() int64 {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return 0
	}
	if runtime.GOOS == "darwin" {
		return int64(usage.Maxrss)
	}
	return int64(usage.Maxrss) << 10
}
