// Package link is a low-level connection to a broker. It handles framing, flow control and PINGs.
// The caller decides what to send and when.
//
// The package starts no goroutines. One goroutine reads: Fill blocks for more bytes, and Next
// returns complete frames as slices of the read buffer. Append and Tail buffer outgoing frames, and
// Flush sends them in one system call. Next handles flow control and PINGs, so it shares state with
// Append. A caller with several goroutines must therefore lock around everything except Fill.
package link
