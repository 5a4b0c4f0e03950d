package mem

import (
	"cmp"
	"fmt"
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
	// FaultFailLate runs an operation that changes the disk, and then returns Err anyway.
	FaultFailLate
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

// These kinds are the operations that only the blocking view has. A rule hits them only if it names them.
const (
	KindList core.DiskOpKind = 255 - iota
	KindSize
	KindSpace
)

// Op describes an operation that is about to run.
type Op struct {
	Kind       core.DiskOpKind
	Path       string
	Start, End int64 // the bytes that a read asks for
}

// Changes reports whether the operation changes the disk.
func (o Op) Changes() bool {
	return o.Kind < KindSpace && o.Kind != core.DiskOpen && o.Kind != core.DiskClose && o.Kind != core.DiskRead
}

func (o Op) String() string {
	switch o.Kind {
	case KindList:
		return "list " + o.Path
	case KindSize:
		return "size " + o.Path
	case KindSpace:
		return "free space"
	case core.DiskRead:
		return fmt.Sprintf("read %s [%d, %d)", o.Path, o.Start, o.End)
	}
	return o.Kind.String() + " " + o.Path
}

// Intercept shows every operation to a function, before any rule sees it. The function returns the fault
// to apply, or nil. It must not use the file system. Crash and Kill don't copy it.
func (s *FS) Intercept(decide func(Op) *Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.intercept = decide
}

// Fault is a rule that skips the first Skip matching operations and hits the next Count.
type Fault struct {
	// Kind is the kind that it hits; zero is every kind in core. A synchronous write counts as a write and a sync.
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
	Err    error // of FaultFail, FaultFailLate and FaultTear; nil is EIO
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
	if s.intercept != nil {
		if f := s.intercept(Op{kind, path, start, end}); f != nil {
			return f
		}
	}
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
	case FaultFail:
		return kind < KindSpace || f.Kind == kind
	case FaultFailLate:
		return Op{Kind: kind}.Changes()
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

// change runs an operation that changes the disk, subject to the faults.
func (s *FS) change(kind core.DiskOpKind, path string, do func() error) error {
	fault := s.match(kind, path)
	if err := fault.failure(); err != nil {
		return err
	}
	if fault != nil && fault.Action == FaultSkipSync {
		return nil
	}
	if err := do(); err != nil {
		return err
	}
	return fault.lateFailure()
}

// lateFailure returns the error of a FaultFailLate rule, and nil for any other rule or none.
func (f *Fault) lateFailure() error {
	if f == nil || f.Action != FaultFailLate {
		return nil
	}
	return f.error()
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
