package core

// Together calls do with 0 to n-1, each once, and returns when all have returned. A start has its
// files read and synced by it: threads are the business of who runs the store.
type Together func(n int, do func(i int))

// Do is the call; with nil it goes one after the other.
func (t Together) Do(n int, do func(i int)) {
	if t != nil {
		t(n, do)
		return
	}
	for i := range n {
		do(i)
	}
}
