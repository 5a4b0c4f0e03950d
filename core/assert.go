package core

// Assert panics if an internal invariant is violated. It guards important state, so it stays on in
// production: call it with O(1) conditions and a constant message. External input must be
// validated, never asserted.
func Assert(ok bool, message string) {
	if !ok {
		panic("assertion failed: " + message)
	}
}
