package native

// Resume continues the work that had to wait: requests that cover many partitions, delayed fetches,
// and subscriptions.
func (s *session) Resume() {
	blocked := s.blocked
	s.blocked = nil
	for _, sc := range blocked {
		sc.blocked = false
		sc.advance()
	}
	s.sendDelayed()
	for i := 0; i < len(s.subscriptions); i++ {
		s.subscriptions[i].credit.lend()
	}
}
