package mem

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// useEverything runs each operation of the blocking view, and returns the first error.
func useEverything(s *FS) error {
	var f core.File
	for _, step := range []func() error{
		func() error { return s.MakeDir("d") },
		func() (err error) { f, err = s.Create("d/a"); return err },
		func() error { return f.Allocate(0, 8) },
		func() error { _, err := f.WriteAt([]byte("data"), 0); return err },
		func() error { return f.Truncate(4) },
		func() error { return f.Sync() },
		func() error { _, err := f.Size(); return err },
		func() error { _, err := f.ReadAt(make([]byte, 4), 0); return err },
		func() error { return f.Close() },
		func() error { return s.Rename("d/a", "d/b") },
		func() error { return s.SyncDir("d") },
		func() error { _, err := s.OpenRead("d/b"); return err },
		func() error { _, err := s.List("d"); return err },
		func() error { _, _, err := s.Space(); return err },
		func() error { return s.Remove("d/b") },
		func() error { return s.RemoveAll("d") },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// failNth runs useEverything with a fault at one operation, and returns the operations that it has seen.
func failNth(s *FS, n int, fault *Fault) (seen []Op, err error) {
	s.Intercept(func(op Op) *Fault {
		if seen = append(seen, op); len(seen) == n+1 {
			return fault
		}
		return nil
	})
	defer s.Intercept(nil)
	err = useEverything(s)
	return seen, err
}

func TestEveryOperationCanBeInterceptedAndFail(t *testing.T) {
	all, err := failNth(New(), -1, nil)
	if err != nil || len(all) != 16 {
		t.Fatalf("intercepted %v with the error %v, want 16 operations", all, err)
	}
	for n, op := range all {
		if seen, err := failNth(New(), n, &Fault{}); len(seen) != n+1 || !errors.Is(err, syscall.EIO) {
			t.Errorf("a fault at %v ends after %v with %v, want EIO", op, seen, err)
		}
	}
}

func TestALateFailureTakesEffect(t *testing.T) {
	all, _ := failNth(New(), -1, nil)
	state := func(s *FS) (list []core.DirEntry) {
		for _, files := range []*FS{s, s.Crash(0, CrashOptions{Data: FateDrop, Entries: FateDrop})} {
			top, _ := files.List(".")
			inside, _ := files.List("d")
			list = slices.Concat(list, top, inside)
		}
		return list
	}
	for n, op := range all[:len(all)-1] {
		if !op.Changes() {
			continue
		}
		late, next := New(), New()
		_, err := failNth(late, n, &Fault{Action: FaultFailLate})
		_, _ = failNth(next, n+1, &Fault{})
		if !errors.Is(err, syscall.EIO) || !slices.Equal(state(late), state(next)) {
			t.Errorf("%v returns %v and leaves %v, want EIO and %v", op, err, state(late), state(next))
		}
	}
}

func TestOnlyARuleThatNamesAListingHitsIt(t *testing.T) {
	s := New()
	s.Inject(&Fault{Count: -1})
	if _, err := s.List("."); err != nil {
		t.Fatalf("a rule for all kinds hits a listing: %v", err)
	}
	s.Inject(&Fault{Kind: KindList})
	if _, err := s.List("."); !errors.Is(err, syscall.EIO) {
		t.Fatalf("the listing returns %v, want EIO", err)
	}
}
