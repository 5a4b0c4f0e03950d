package core

// Waker lets any thread wake one sleeping thread. A DiskDriver and the producers of rings use it to
// wake a shard's loop.
//
// The sleeping thread must follow this order, so that no wakeup is lost between its last check for
// work and its sleep:
//
//	w.PrepareToPark()
//	if there is no work in any queue {  // check again after PrepareToPark
//		driver.Park(timeout)
//	}
//	w.Unpark()
//
// A producer publishes its work first and calls Kick after that.
type Waker interface {
	// Kick wakes the thread if it has called PrepareToPark. Otherwise it costs one atomic load. Any
	// thread may call it.
	Kick()
	// PrepareToPark marks the thread as about to sleep.
	PrepareToPark()
	// Unpark marks the thread as awake and clears pending kicks.
	Unpark()
	// FD is readable when a kick has arrived since the last Unpark.
	FD() int
}
