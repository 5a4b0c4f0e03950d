// Package arena allocates payload memory in slabs, outside the Go heap and on huge pages, within a
// fixed budget.
//
//	reserved address space, 2 MiB aligned, one mapping
//	┌──────────────┬──────────────┬──────────────┬──────────────┬─ ─ ─
//	│ block 0      │ block 1      │ block 2      │ block 3      │
//	│ 512 x 4 KiB  │ 1 x 2 MiB    │ free         │ 8 x 256 KiB  │
//	└──────────────┴──────────────┴──────────────┴──────────────┴─ ─ ─
//
// A block is one huge page. It belongs to one size class while any of its slabs is in use, and is
// then free for any class. So no class has a fixed share that could run out while others are idle.
//
// A slab for a batch that is larger than a block gets its own mapping (see large). It borrows the
// budget of free blocks, which need not be adjacent.
//
// Memory becomes resident on first use, unless it is prefaulted (see KeepReady). Previously used
// blocks are allocated first, and Trim returns free blocks to the kernel.
//
// An Arena belongs to one thread, which allocates slabs. Other threads return them through a
// lock-free stack, so a release never blocks. Shares divide an Arena among those threads. A Local
// is used by a single thread for both.
package arena
