// Package disk opens a data directory with the best driver that the machine allows: io_uring
// (disk/uring), or else worker threads (disk/posix). An in-memory driver with fault injection
// (disk/mem) serves tests and simulations. All three pass the same suite (disk/disktest).
//
//	folder, err := disk.Open(dir, core.DiskAuto)        // once per process: takes the lock
//	folder.Choice()                                     // which driver, and why
//	folder.FS()                                         // blocking view: startup, workers, tools
//	driver, choice, err := folder.Driver(waker, bounds) // once per shard, on its pinned thread
package disk
