//go:build !(linux || darwin) || poll_opt

package netio

// setReadEvents does nothing on this platform, so gnet keeps reading.
func (s *socket) setReadEvents(bool) {}
