package segment

import "testing"

// long skips an exhaustive or memory-hungry test under -short. make test-long runs it.
func long(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
}
