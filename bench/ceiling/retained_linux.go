package ceiling

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Measure writes for a duration, and removes old files in the background.
func (r Retained) Measure(ctx context.Context, a Access, duration time.Duration) (*Measure, error) {
	blocks, err := r.blocks(a)
	if err != nil {
		return nil, err
	}
	s := fileSets{Retained: r}
	defer s.close()
	var lock sync.Mutex
	var bySecond []int64
	var failed error
	start := time.Now()
	m, err := measure(ctx, a, duration, func(i int64) (f *File, at int64, more bool) {
		lock.Lock()
		defer lock.Unlock()
		set, block := int(i/int64(r.Files)/blocks), i/int64(r.Files)%blocks
		for failed == nil && set >= len(s.sets) {
			failed = s.add()
		}
		if failed != nil {
			return nil, 0, false
		}
		second := int(time.Since(start) / time.Second)
		for len(bySecond) <= second {
			bySecond = append(bySecond, 0)
		}
		bySecond[second]++
		return s.sets[set][i%int64(r.Files)], block * int64(a.Bytes), true
	})
	if err = errors.Join(err, failed); err != nil {
		return nil, err
	}
	m.BySecond = bySecond[:max(len(bySecond)-1, 0)]
	return m, nil
}

// fileSets holds all files of a measurement. Old files are truncated but stay open, because a slow
// write to them may still be in flight.
type fileSets struct {
	Retained
	sets     [][]*File
	emptying sync.WaitGroup
}

// add starts the next set, after the previous removal has finished.
func (s *fileSets) add() error {
	s.emptying.Wait()
	if old := len(s.sets) - s.Kept - 1; old >= 0 {
		files := s.sets[old]
		s.emptying.Go(func() {
			for _, f := range files {
				_ = unix.Ftruncate(f.fd, 0) // if this fails, a later set runs out of space
			}
		})
	}
	files, err := s.reserve()
	s.sets = append(s.sets, files)
	return err
}

func (s *fileSets) close() {
	s.emptying.Wait()
	closeAll(slices.Concat(s.sets...))
}
