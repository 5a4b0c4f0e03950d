package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// probeDrivesEvery is how often the broker reads a block from each of its drives. An idle broker has no other I/O that
// would show that a drive is gone.
const probeDrivesEvery = 5 * time.Second

// driveProbe finds out whether the drives of the data and the journal can still be read.
type driveProbe struct {
	data    core.FS
	journal core.FS // nil without storage.journal-dir
	log     *slog.Logger
	failure atomic.Pointer[string] // nil if the last check succeeded
}

// run checks the drives until ctx ends.
func (p *driveProbe) run(ctx context.Context) {
	ticker := time.NewTicker(probeDrivesEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			p.check()
		}
	}
}

func (p *driveProbe) check() {
	directory, file, err := "data", format.IdentityPath, readBothCopies(p.data, format.IdentityPath)
	if err == nil && p.journal != nil {
		directory, file, err = "journal", format.JournalIDPath, readBothCopies(p.journal, format.JournalIDPath)
	}
	if err == nil {
		p.failure.Store(nil)
		return
	}
	reason := fmt.Sprintf("the drive of the %s directory cannot be read", directory)
	if p.failure.Swap(&reason) == nil {
		p.log.Error("a disk read failed; will retry", "file", file, "error", err)
	}
}

// problem says which drive failed its last check, or returns "". Any goroutine may call it.
func (p *driveProbe) problem() string {
	if reason := p.failure.Load(); reason != nil {
		return *reason
	}
	return ""
}

// readBothCopies returns an error if the drive fails the reads of both a file and its copy. One bad sector is not enough,
// and neither is an error that doesn't come from the drive, such as a lack of file descriptors.
func readBothCopies(files core.FS, name string) (err error) {
	for _, name := range []string{name, name + format.CopySuffix} {
		err = readFromDrive(files, name)
		if !errors.Is(err, syscall.EIO) && !errors.Is(err, syscall.ENODEV) && !errors.Is(err, syscall.ENXIO) {
			return nil
		}
	}
	return err
}

// readFromDrive reads the start of a file, bypassing the page cache.
func readFromDrive(files core.FS, name string) error {
	f, err := files.OpenRead(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if cached, ok := f.(format.Uncacher); ok {
		cached.Uncache(0, 0) // the whole file
	}
	_, err = f.ReadAt(make([]byte, 1), 0)
	return err
}
