// Package work counts the steps of an instrumented broker. A step is a function call or an iteration of a
// loop. Only one goroutine may run instrumented code at a time.
package work

// Stride is the number of steps between samples. It is prime, so that samples don't follow a loop's period.
const Stride = 127

var (
	// Steps is the total so far.
	Steps int64
	// Sample, if set, gets the source position of every Stride-th step.
	Sample func(position string)
)

// Step counts one step.
func Step(position string) {
	if Steps++; Steps%Stride == 0 && Sample != nil {
		Sample(position)
	}
}

// Scan counts a step for each element of a slice that the standard library is about to search.
func Scan[S ~[]E, E any](position string, s S) S {
	for range s {
		Step(position)
	}
	return s
}
