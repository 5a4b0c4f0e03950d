package core

// ParallelFor calls do once for each i from 0 to n-1, possibly concurrently, and waits for all
// calls to return. Startup uses it to read and fsync files, which leaves threading to the store's
// caller.
type ParallelFor func(n int, do func(i int))

// Do calls t. If t is nil, it makes the calls sequentially.
func (t ParallelFor) Do(n int, do func(i int)) {
	if t != nil {
		t(n, do)
		return
	}
	for i := range n {
		do(i)
	}
}
