//go:build !linux

package host

import "errors"

// UsageOf is supported only on Linux.
func UsageOf(int) (Usage, error) {
	return Usage{}, errors.New("reading a process's resource use requires Linux")
}

func threadTimesOf(int) ThreadTimes { return nil }
