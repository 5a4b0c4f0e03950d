// Package memory checks that a real broker stays within memory.limit. Its test asks for ten times as much
// of each kind of state as fits, first alone and then all together, and restarts the broker after a crash.
// A watchdog kills the broker at 110% of the limit. The same is then done to a follower whose leader has more memory.
//
// The test takes many minutes, so it runs only if MEMORY_LIMITS lists limits in MiB, as make memory-limit
// does. MEMORY_FACTOR replaces the factor of ten, and the factor of two that a cluster gets to keep its run short.
// MEMORY_THREADS sets the numbers of shards and reactors, such as "4x2". MEMORY_SETTINGS adds other settings to the
// broker, such as "admin.pprof=true".
package memory
