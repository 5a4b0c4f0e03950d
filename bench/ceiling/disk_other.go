//go:build !linux

package ceiling

import (
	"context"
	"errors"
	"time"
)

// File is supported only on Linux. Other systems lack O_DIRECT, so the result would measure the
// page cache instead of the disk.
type File struct{}

var errNoDirect = errors.New("disk baselines require Linux")

// Open fails.
func (d Disk) Open(context.Context) (*File, error) { return nil, errNoDirect }

// Close does nothing.
func (f *File) Close() error { return nil }

// Measure fails.
func (n NewFiles) Measure(context.Context, Access, time.Duration) (*Measure, error) {
	return nil, errNoDirect
}

// Measure fails.
func (r Retained) Measure(context.Context, Access, time.Duration) (*Measure, error) {
	return nil, errNoDirect
}

// Measure fails.
func (f *File) Measure(context.Context, Access, time.Duration) (*Measure, error) {
	return nil, errNoDirect
}
