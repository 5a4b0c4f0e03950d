package host

import "time"

// ThreadTimes is the CPU time of a process's running threads, summed by thread name.
type ThreadTimes map[string]time.Duration

// ThreadTimes returns nil unless this program started the server, on Linux.
func (s *Server) ThreadTimes() ThreadTimes {
	if s.process == nil {
		return nil
	}
	return threadTimesOf(s.process.PID())
}

// Nodes is a set of servers whose CPU time is reported as the mean per server.
type Nodes []*Server

// CPUTime returns the mean CPU time.
func (nodes Nodes) CPUTime() (mean time.Duration) {
	for _, s := range nodes {
		mean += s.CPUTime() / time.Duration(len(nodes))
	}
	return mean
}

// ThreadTimes returns the mean CPU time for each thread name.
func (nodes Nodes) ThreadTimes() ThreadTimes {
	mean := make(ThreadTimes)
	for _, s := range nodes {
		for name, used := range s.ThreadTimes() {
			mean[name] += used / time.Duration(len(nodes))
		}
	}
	return mean
}
