//go:build !linux

package netio

// undelivered returns -1, because it is not known what the peer has acknowledged.
func undelivered(int) int { return -1 }
