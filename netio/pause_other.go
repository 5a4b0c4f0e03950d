//go:build !linux || poll_opt

package netio

// watchReads does nothing on this platform, so gnet keeps reading.
func (s *socket) watchReads(bool) {}
