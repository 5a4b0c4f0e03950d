// Package posix accesses a data directory with plain system calls. It provides the blocking view of
// a directory (FS), and a core.DiskDriver on a few worker threads (Driver) for systems where
// io_uring is unavailable or rejected.
//
//	shard thread                      workers
//	Submit(chain) ──> lane's queue ─> one worker runs the chain in its order,
//	                                  other chains run beside it
//	Reap <────────── done <────────── each completed operation, and Waker.Kick after the last
//	Park = poll(Waker.FD)
//
// A Dir is opened once per process and shared by its FS and by the drivers of all shards. It
// holds the lock that keeps a second broker out, and confines every path to the directory: neither
// ".." nor a symbolic link can escape it. On Linux the kernel enforces this with openat2; elsewhere
// os.Root does.
package posix
