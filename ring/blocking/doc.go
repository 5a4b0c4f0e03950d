// Package blocking makes system calls in which a thread expects to sleep for long.
//
// The Go runtime leaves a thread its processor for the first 10 ms of an ordinary call, and its
// monitor wakes some 60 times meanwhile. For a node that only exchanges pings that is half of all
// its processor time. A call from here gives the processor up at once, which costs a busy thread
// more than it saves.
package blocking
