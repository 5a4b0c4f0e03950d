//go:build !linux || poll_opt

package netio

// watchReads does nothing: gnet goes on reading.
func (s *socket) watchReads(bool) {}
