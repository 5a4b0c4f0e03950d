package host

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// ticksPerSecond is the unit of times in /proc on every architecture that Go runs on.
const ticksPerSecond = 100

// Field positions in /proc/PID/stat, counted after the program name, which may contain anything.
const (
	statUserAt   = 11
	statSystemAt = 12
	statRSSAt    = 21
)

// UsageOf reads a process's resource use from /proc.
func UsageOf(pid int) (Usage, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Usage{}, err
	}
	return parseStat(text)
}

func parseStat(text []byte) (Usage, error) {
	fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:])
	if len(fields) <= statRSSAt {
		return Usage{}, fmt.Errorf("cannot parse %q from /proc/PID/stat", text)
	}
	var numbers [3]int64
	for i, at := range []int{statUserAt, statSystemAt, statRSSAt} {
		n, err := strconv.ParseInt(string(fields[at]), 10, 64)
		if err != nil {
			return Usage{}, err
		}
		numbers[i] = n
	}
	return Usage{
		CPU:      time.Duration(numbers[0]+numbers[1]) * (time.Second / ticksPerSecond),
		Resident: numbers[2] * int64(os.Getpagesize()),
	}, nil
}

func threadTimesOf(pid int) ThreadTimes {
	times := make(ThreadTimes)
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	for _, file := range files {
		text, _ := os.ReadFile(file) // empty if the thread has just exited
		from, to := bytes.IndexByte(text, '(')+1, bytes.LastIndexByte(text, ')')
		if u, err := parseStat(text); err == nil && from <= to {
			times[string(text[from:to])] += u.CPU
		}
	}
	return times
}
