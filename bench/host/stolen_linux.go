package host

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"time"
)

// stolenAt is the position of the steal field in the first line of /proc/stat, after "cpu".
const stolenAt = 7

// Stolen returns the CPU steal time since boot, summed over all CPUs. This is time in which the
// hypervisor ran something else although this machine had work.
func Stolen() (time.Duration, error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	return parseStolen(text)
}

func parseStolen(text []byte) (time.Duration, error) {
	line, _, _ := bytes.Cut(text, []byte("\n"))
	fields := bytes.Fields(line)
	if len(fields) <= stolenAt+1 || string(fields[0]) != "cpu" {
		return 0, fmt.Errorf("cannot parse %q from /proc/stat", line)
	}
	ticks, err := strconv.ParseInt(string(fields[stolenAt+1]), 10, 64)
	return time.Duration(ticks) * (time.Second / ticksPerSecond), err
}
