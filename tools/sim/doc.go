// Sim is the deterministic simulator behind make sim. It runs whole brokers in one goroutine, with any
// combination of workloads and faults. The same seed always produces the same trace. A failed run
// prints its last events, the failed check and the command that repeats it. See README.md.
package main
