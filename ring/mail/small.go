package mail

// Work is small if it has at most SmallCount requests, responses or packets, and at most SmallBytes of batches.
// Waking another thread takes longer than small work, so the thread that has it does it, or leaves it for the
// next wakeup. With more, two threads are faster (ADR 9).
const (
	SmallCount = 4
	SmallBytes = 16 << 10
)
