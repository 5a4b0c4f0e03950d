package mem

import (
	"cmp"
	"strings"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
)

// FaultAction is the effect of a fault on an operation.
type FaultAction uint8

const (
	// FaultFail returns Err without running the operation. After a failed sync of a file, its
	// unsynced content is lost in a crash even if a later sync succeeds.
	FaultFail FaultAction = iota
	// FaultDelay holds the operation back for Delay; driver only.
	FaultDelay
	// FaultShort stores the first Bytes of a write and returns ErrShortWrite.
	FaultShort
	// FaultTear stores the first Bytes of a write and returns Err.
	FaultTear
	// FaultFlip flips bit number Bit (modulo the length) of what a read returns, or
	// of what a write stores; the operation succeeds.
	FaultFlip
	// FaultSkipSync reports success for a file or directory sync without performing it.
	FaultSkipSync
)

// Fault is a rule that skips the first Skip matching operations and hits the next Count.
type Fault struct {
	// Kind is the kind that it hits; zero is every kind. A synchronous write counts as a write and a sync.
	Kind core.DiskOpKind
	// Path is a pattern in which '*' stands for any text, '/' included. Empty
	// matches every path. A file keeps the path that it was opened by.
	Path string
	// Start and End limit the rule to reads that overlap [Start, End), like a bad sector, unless End is 0.
	Start, End int64
	// Skip is how many matching operations pass before the first hit.
	Skip int
	// Count is the number of operations to hit. Zero means one, and negative means all.
	Count int

	Action FaultAction
	Err    error // of FaultFail and FaultTear; nil is EIO
	Delay  int64 // of FaultDelay, in the driver's time
	Bytes  int   // of FaultShort and FaultTear
	Bit    int64 // of FaultFlip

	seen, hits int
}

// Hits is how many operations the rule has hit.
func (f *Fault) Hits() int { return f.hits }

// Inject adds a rule. Only the first rule that hits an operation applies.
func (s *FS) Inject(f *Fault) *Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = append(s.faults, f)
	return f
}

// ClearFaults removes all rules.
func (s *FS) ClearFaults() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = nil
}

// Injected returns how many operations the current fault rules have hit, indexed by FaultAction.
func (s *FS) Injected() (counts [FaultSkipSync + 1]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.faults {
		counts[f.Action] += f.hits
	}
	return counts
}

// match finds the rule that hits an operation now, and counts the hit. Delays are matched
// separately, when an operation reaches the driver.
func (s *FS) match(kind core.DiskOpKind, path string) *Fault { return s.matchRange(kind, path, 0, 0) }

// matchRange is like match, for an operation on the bytes [start, end).
func (s *FS) matchRange(kind core.DiskOpKind, path string, start, end int64) *Fault {
	for _, f := range s.faults {
		if f.End != 0 && (end <= f.Start || f.End <= start) {
			continue
		}
		if f.Action != FaultDelay && f.appliesTo(kind) && f.hit(kind, path) {
			return f
		}
	}
	return nil
}

// delay is how long the driver holds an operation back.
func (s *FS) delay(kind core.DiskOpKind, path string) int64 {
	for _, f := range s.faults {
		if f.Action == FaultDelay && f.hit(kind, path) {
			return f.Delay
		}
	}
	return 0
}

// appliesTo reports whether the action has an effect on this kind of operation, so that a rule for
// all kinds does not count unobservable hits.
func (f *Fault) appliesTo(kind core.DiskOpKind) bool {
	switch f.Action {
	case FaultShort, FaultTear:
		return kind == core.DiskWrite
	case FaultFlip:
		return kind == core.DiskRead || kind == core.DiskWrite
	case FaultSkipSync:
		return kind == core.DiskSync || kind == core.DiskSyncDir
	}
	return true
}

func (f *Fault) hit(kind core.DiskOpKind, path string) bool {
	if (f.Kind != 0 && f.Kind != kind) || (f.Path != "" && !glob(f.Path, path)) {
		return false
	}
	f.seen++
	count := cmp.Or(f.Count, 1)
	if f.seen <= f.Skip || (count > 0 && f.hits >= count) {
		return false
	}
	f.hits++
	return true
}

// fail returns the injected error for an operation, if any. It is used instead of match for
// operations whose only possible fault is an error.
func (s *FS) fail(kind core.DiskOpKind, path string) error {
	return s.match(kind, path).failure()
}

// failure returns the error of a FaultFail rule, and nil for any other rule or none.
func (f *Fault) failure() error {
	if f == nil || f.Action != FaultFail {
		return nil
	}
	return f.error()
}

func (f *Fault) error() error {
	if f.Err == nil {
		return syscall.EIO
	}
	return f.Err
}

func (f *Fault) flip(p []byte) {
	bit := f.Bit % (int64(len(p)) * 8)
	p[bit/8] ^= 1 << (bit % 8)
}

// glob matches text against a pattern in which '*' stands for any text.
func glob(pattern, text string) bool {
	first, rest, star := strings.Cut(pattern, "*")
	if !star {
		return pattern == text
	}
	if !strings.HasPrefix(text, first) {
		return false
	}
	for text = text[len(first):]; ; text = text[1:] {
		if glob(rest, text) {
			return true
		}
		if text == "" {
			return false
		}
	}
}
