package report

import (
	"bufio"
	"bytes"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// cpuModel returns the CPU model, or "" if the kernel does not report it, as on many ARM machines.
func cpuModel() string {
	text, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(text)) {
		if name, value, found := strings.Cut(line, ":"); found &&
			strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

func memoryBytes() uint64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	return uint64(info.Totalram) * uint64(info.Unit)
}

// fileSystem returns a directory's file system and device, such as "ext4 on /dev/vda1", or "" if
// they are unknown.
func fileSystem(dir string) string {
	if dir == "" {
		return ""
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return ""
	}
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return ""
	}
	return mountOf(mounts, dir)
}

// mountOf finds the mount that contains a directory: the last one with the longest mount point.
//
//	36 35 98:0 /root /mount/point rw,noatime master:1 - ext4 /dev/vda1 rw
func mountOf(mountinfo []byte, dir string) string {
	var longest int
	var found string
	lines := bufio.NewScanner(bytes.NewReader(mountinfo))
	for lines.Scan() {
		left, right, ok := strings.Cut(lines.Text(), " - ")
		fields, kind := strings.Fields(left), strings.Fields(right)
		if !ok || len(fields) < 5 || len(kind) < 2 {
			continue
		}
		point := strings.ReplaceAll(fields[4], `\040`, " ")
		inside := dir == point || point == "/" || strings.HasPrefix(dir, point+"/")
		if inside && len(point) >= longest {
			longest, found = len(point), kind[0]+" on "+kind[1]
		}
	}
	return found
}
