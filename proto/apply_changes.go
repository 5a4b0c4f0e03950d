package proto

// ChangesBytesMax limits an APPLY_CHANGES request, and the metadata command that carries it out.
const ChangesBytesMax = 1 << 20

// WholeResult is the item of a ChangeProblem that no single change causes.
const WholeResult = -1

// ChangesTooLarge returns the error for changes that exceed ChangesBytesMax.
func ChangesTooLarge(bytes int) *Error {
	err := CodeInvalidRequest.Errorf("the changes total %d bytes, but the limit for one atomic change is %d: make them in several steps",
		bytes, ChangesBytesMax)
	err.Limit = ChangesBytesMax
	return err
}
