//go:build !linux

package netio

// allDelivered reports false, because it is not known what the peer has acknowledged.
func allDelivered(int) bool { return false }
