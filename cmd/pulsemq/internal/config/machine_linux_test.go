package config

import (
	"io/fs"
	"runtime"
	"testing"
	"testing/fstest"

	"github.com/pulsemq/pulsemq/core"
)

func TestMemoryIsTheLowestLimit(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	for name, c := range map[string]struct {
		root fstest.MapFS
		want core.Size
	}{
		"no control groups": {fstest.MapFS{}, 4 * core.GiB},
		"version 2": {fstest.MapFS{
			"proc/self/cgroup":                           file("0::/a.slice/b.service\n"),
			"sys/fs/cgroup/a.slice/memory.max":           file("1073741824\n"),
			"sys/fs/cgroup/a.slice/b.service/memory.max": file("max\n"),
		}, core.GiB},
		"version 2 in a container": {fstest.MapFS{
			"proc/self/cgroup":         file("0::/\n"),
			"sys/fs/cgroup/memory.max": file("536870912\n"),
		}, 512 * core.MiB},
		"MemoryHigh= of the service": {fstest.MapFS{
			"proc/self/cgroup":                            file("0::/a.slice/b.service\n"),
			"sys/fs/cgroup/a.slice/memory.high":           file("max\n"),
			"sys/fs/cgroup/a.slice/b.service/memory.high": file("1073741824\n"),
			"sys/fs/cgroup/a.slice/b.service/memory.max":  file("2147483648\n"),
		}, core.GiB},
		"MemoryHigh= of a slice": {fstest.MapFS{
			"proc/self/cgroup":                            file("0::/a.slice/b.service\n"),
			"sys/fs/cgroup/a.slice/memory.high":           file("536870912\n"),
			"sys/fs/cgroup/a.slice/b.service/memory.high": file("1073741824\n"),
		}, 512 * core.MiB},
		"MemoryHigh= above MemoryMax=": {fstest.MapFS{
			"proc/self/cgroup":          file("0::/\n"),
			"sys/fs/cgroup/memory.high": file("2147483648\n"),
			"sys/fs/cgroup/memory.max":  file("1073741824\n"),
		}, core.GiB},
		"version 1": {fstest.MapFS{
			"proc/self/cgroup":                                    file("9:cpu,cpuacct:/x\n8:memory:/docker/1\n0::/\n"),
			"sys/fs/cgroup/memory/memory.limit_in_bytes":          file("9223372036854771712\n"),
			"sys/fs/cgroup/memory/docker/1/memory.limit_in_bytes": file("268435456\n"),
		}, 256 * core.MiB},
		"a limit above the machine": {fstest.MapFS{
			"proc/self/cgroup":         file("0::/\n"),
			"sys/fs/cgroup/memory.max": file("99999999999999\n"),
		}, 4 * core.GiB},
		"nonsense": {fstest.MapFS{
			"proc/self/cgroup":         file("x\n\n0::\n"),
			"sys/fs/cgroup/memory.max": file("-5\n"),
		}, 4 * core.GiB},
	} {
		c.root["proc/meminfo"] = file("MemFree:          100 kB\nMemTotal:        4194304 kB\nHugePages_Total:       0\n")
		if got, err := ReadMemory(c.root); err != nil || got.Usable != c.want {
			t.Errorf("%s: got %v, %v, want %v", name, got, err, c.want)
		}
	}
	if _, err := ReadMemory(fstest.MapFS{"proc/meminfo": file("x\n")}); err == nil {
		t.Error("a meminfo without MemTotal is accepted")
	}
	if machine, err := Machine(); err != nil || machine.CPUs < 1 || machine.Memory.Usable < core.MiB {
		t.Errorf("this machine is %+v, %v", machine, err)
	}
}

// A broker refuses to start without the memory that it needs, but MemoryHigh= only slows it down.
func TestMemoryHighIsNotAHardLimit(t *testing.T) {
	got, err := ReadMemory(fstest.MapFS{
		"proc/meminfo":              {Data: []byte("MemTotal:        4194304 kB\n")},
		"proc/self/cgroup":          {Data: []byte("0::/\n")},
		"sys/fs/cgroup/memory.high": {Data: []byte("1073741824\n")},
		"sys/fs/cgroup/memory.max":  {Data: []byte("2147483648\n")},
	})
	if want := (Memory{Max: 2 * core.GiB, Usable: core.GiB}); err != nil || got != want {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestCPUQuota(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	for name, c := range map[string]struct {
		root fstest.MapFS
		want bool
	}{
		"no control groups": {fstest.MapFS{}, false},
		"version 2, none": {fstest.MapFS{"proc/self/cgroup": file("0::/\n"),
			"sys/fs/cgroup/cpu.max": file("max 100000\n")}, false},
		"version 2, above": {fstest.MapFS{
			"proc/self/cgroup":                file("0::/a.slice/b.service\n"),
			"sys/fs/cgroup/a.slice/cpu.max":   file("150000 100000\n"),
			"sys/fs/cgroup/a.slice/b.service": &fstest.MapFile{Mode: fs.ModeDir},
		}, true},
		"version 1, none": {fstest.MapFS{"proc/self/cgroup": file("4:cpu,cpuacct:/x\n"),
			"sys/fs/cgroup/cpu/x/cpu.cfs_quota_us": file("-1\n")}, false},
		"version 1": {fstest.MapFS{"proc/self/cgroup": file("4:cpu,cpuacct:/x\n"),
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us": file("50000\n")}, true},
	} {
		if got := CPUQuota(c.root) > 0; got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
	// This test may run in fewer processors than the machine has, wherever they are.
	if allowed, _ := Processors(); len(allowed) != runtime.NumCPU() {
		t.Errorf("%d processors, allowed are %v", runtime.NumCPU(), allowed)
	}
}

func TestAQuotaForAllAllowedCPUsDoesNotPreventPinning(t *testing.T) {
	if quotaBinds(0, 4) || quotaBinds(4, 4) || !quotaBinds(3.5, 4) {
		t.Error("a quota must count only if it is for fewer CPUs than the process may use")
	}
}
