// Package suspect decides when stored data counts as lost (ADR 6).
//
// A read error or a checksum mismatch proves nothing, because a disk, cable or controller can fail for a while and
// then return intact data. A range that has failed is only a suspect. Its owner rereads it once a second, and gets a
// [Loss] once the same range has failed every reread for 20 seconds. Code that skips or deletes data needs that value,
// and no other package can construct it.
//
// The package does no I/O and reads no clock. All times are monotonic nanoseconds.
package suspect
