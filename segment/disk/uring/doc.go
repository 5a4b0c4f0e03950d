// Package uring implements a shard's disk on io_uring. It has one ring, used by one pinned thread,
// with no goroutine and no allocation between the shard and the device.
//
//	Submit ──> slots ──> submission queue ──enter──> kernel
//	Reap <─ completed <─ completion queue <─────────────┘
//	                  <─ workers: opens, renames, directory syncs
//	Park = one enter that submits, waits for a completion, the waker or the timeout;
//	       with nothing in the kernel, one ppoll on the waker
//
// # Chains
//
// The kernel can order a chain with links (IOSQE_IO_LINK), but its rules differ from the port's. A
// short read breaks a link although the port treats it as a success, and some operations are
// missing from io_uring or need a new kernel. A chain is therefore split into runs, and each run
// starts when the previous one has succeeded:
//
//	write ─link─ write ─link─ sync | read | rename | sync dir    | write ─link─ sync
//	└──────── one run ───────────┘   alone  worker   worker        └── one run ──┘
//
// Hard links are never used, because they continue after a failure. The kernel also breaks links at
// a short write, and the run then restarts where that write ended. Adjacent writes in a run become
// one vectored write.
//
// # Workers
//
// Opening, closing, allocating, renaming, removing and syncing directories run on worker threads
// with plain system calls, and complete through the waker's eventfd. Most of them exist as io_uring
// operations, which are not used for four reasons: the kernel hands them to its own worker threads
// anyway; truncation is missing before Linux 6.9; a directory sync is three operations whose
// descriptor can't be passed along a link; and the path rules stay in one place (posix.Dir).
// These operations are rare: the most frequent is an allocation for every 16 MiB of a segment.
//
// # Threads
//
// New must be called on the thread that will use the driver, locked with runtime.LockOSThread. The
// ring is created with SINGLE_ISSUER and DEFER_TASKRUN if the kernel supports them, and the kernel
// then rejects an enter from another thread. With DEFER_TASKRUN, completions appear only during an
// enter. TASKRUN_FLAG tells Reap when an enter is worthwhile, so busy polling makes no system
// calls.
package uring
