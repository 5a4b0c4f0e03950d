// Package disktest is the conformance suite for core.DiskDriver. The in-memory, worker-thread and
// io_uring drivers all pass it, so code tested on one of them can run on any.
package disktest
