package port

// WorkerStep is a job for a worker goroutine. Work runs there, and must not touch the shard. Then runs on the shard
// after it.
type WorkerStep struct{ Work, Then func() }

// Run calls Work.
func (s *WorkerStep) Run() { s.Work() }

// Done calls Then.
func (s *WorkerStep) Done() { s.Then() }
