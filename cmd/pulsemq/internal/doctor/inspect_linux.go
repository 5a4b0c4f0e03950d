package doctor

import (
	"io/fs"
	"os"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/uring"
)

// host holds the facts that the checks are based on.
type host struct {
	config *core.Config
	root   fs.FS // holds proc and sys
	uring  error // why io_uring is unusable
	disk   disk
	// journal describes storage.journal-dir. It is nil if the journal is in the data directory.
	journal *disk
	// connections returns how many clients the broker can serve with a file descriptor limit.
	connections func(descriptors int) (int, error)
}

// Run checks this host. connections returns how many clients the broker can serve with a file
// descriptor limit, or an error if it would not start.
func Run(config *core.Config, connections func(descriptors int) (int, error)) (*Report, error) {
	h := &host{config: config, root: os.DirFS("/"), connections: connections}
	if config.Storage.Disk != core.DiskPosix {
		h.uring = uring.Probe()
	}
	h.disk = inspectDisk(config.Storage.DataDir, config.Storage.MinFree)
	if dir := config.Storage.JournalDir; dir != "" {
		// The journal is preallocated, so its drive needs no reserve.
		journal := inspectDisk(dir, 0)
		h.journal = &journal
	}
	return h.check(), nil
}

func (h *host) check() *Report {
	r := &Report{Disk: h.disk.speed}
	for _, c := range []struct {
		name  string
		check func() Check
	}{
		{"io_uring", h.checkUring},
		{"data-dir", h.checkDataDir},
		{"journal-dir", h.checkJournalDir},
		{"file-system", h.checkFileSystem},
		{"direct-io", h.checkDirectIO},
		{"fsync", h.checkFsync},
		{"bandwidth", h.checkBandwidth},
		{"cpus", h.checkCPUs},
		{"cpu-quota", h.checkCPUQuota},
		{"memory", h.checkMemory},
		{"huge-pages", h.checkHugePages},
		{"open-files", h.checkOpenFiles},
		{"locked-memory", h.checkLockedMemory},
		{"write-cache", h.checkWriteCache},
	} {
		if c.name == "journal-dir" && h.journal == nil {
			continue
		}
		result := c.check()
		result.Name = c.name
		r.Checks = append(r.Checks, result)
	}
	return r
}

// read returns a file's text, or "" if the host does not have it.
func (h *host) read(name string) string {
	text, _ := fs.ReadFile(h.root, name)
	return strings.TrimSpace(string(text))
}

// field returns the first word after a prefix in a file's lines, or "".
func (h *host) field(name, prefix string) string {
	for line := range strings.Lines(h.read(name)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			return word
		}
	}
	return ""
}

func ok(detail string) Check      { return Check{Status: OK, Detail: detail} }
func skipped(detail string) Check { return Check{Status: Skipped, Detail: detail} }

func warning(detail, advice string) Check {
	return Check{Status: Warning, Detail: detail, Advice: advice}
}

func failed(detail, advice string) Check {
	return Check{Status: Failed, Detail: detail, Advice: advice}
}
