// Package disk opens a data directory with the best driver that the machine allows: io_uring
// (disk/uring), or else worker threads (disk/posix). An in-memory driver with fault injection
// (disk/mem) serves tests and simulations. All three pass the same suite (disk/disktest).
//
//	dir, err := disk.Open(path, disk.Options{})      // once per process: takes the lock
//	dir.Choice()                                     // which driver, and why
//	dir.FS()                                         // blocking view: startup, workers, tools
//	driver, choice, err := dir.Driver(waker, limits) // once per shard, on its pinned thread
package disk
