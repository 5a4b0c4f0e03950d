package ceiling

import (
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// sectorBytes is the alignment of sizes and offsets for direct I/O. The broker uses the same.
const sectorBytes = 4096

// Align rounds a size up to the alignment that direct I/O requires.
func Align(bytes int) int { return (bytes + sectorBytes - 1) / sectorBytes * sectorBytes }

// Disk configures a disk measurement.
type Disk struct {
	Dir string
	// FileBytes is the size of the test file. Like the broker's journal, the file is filled once
	// and then overwritten in a loop.
	FileBytes int64
}

// Operation is one kind of access.
type Operation int

// The operations that can be measured.
const (
	Write     Operation = iota // with O_DIRECT
	WriteSync                  // with O_DIRECT, followed by fdatasync
	Read                       // with O_DIRECT
)

// Access is an I/O pattern.
type Access struct {
	Operation Operation
	Bytes     int // per operation; a multiple of sectorBytes
	InFlight  int
}

func (a Access) String() string {
	name := [...]string{Write: "write, O_DIRECT", WriteSync: "write+fdatasync", Read: "read, O_DIRECT"}[a.Operation]
	return fmt.Sprintf("%s, %d KiB, %d in flight", name, a.Bytes>>10, a.InFlight)
}

// NewFiles measures writes to files that are preallocated but were never written, like the broker's
// segments. The drive may have to allocate their blocks during the write.
type NewFiles struct {
	Dir       string
	Files     int   // written round robin, each from its start
	FileBytes int64 // per file; the measurement ends when all are full
}

// Retained measures writes to logs with size-based retention, as one set of new files after
// another.
type Retained struct {
	NewFiles
	Kept int // full sets to keep besides the one being written
}

// Measure is the result of a measurement.
type Measure struct {
	Operations int64
	Bytes      int64
	Took       time.Duration
	Latency    *hdrhistogram.Histogram // of each operation, in microseconds
	BySecond   []int64                 // operations started in each full second; only for Retained
}

// MegabytesPerSecond returns the throughput, where 1 MB is a million bytes.
func (m *Measure) MegabytesPerSecond() float64 {
	return float64(m.Bytes) / 1e6 / max(m.Took.Seconds(), 1e-9)
}

// OperationsPerSecond returns the operation rate.
func (m *Measure) OperationsPerSecond() float64 {
	return float64(m.Operations) / max(m.Took.Seconds(), 1e-9)
}
