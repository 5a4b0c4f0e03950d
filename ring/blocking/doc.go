// Package blocking makes system calls that are expected to block for a long time.
//
// During an ordinary system call, the Go runtime lets the thread keep its P for the first 10 ms,
// and sysmon wakes about 60 times in that period. On a node that only exchanges pings, this is half
// of all CPU time. This package releases the P immediately, which costs a busy thread more than it
// saves.
package blocking
