package main

import "fmt"

// A failure is a broken promise. While a history shrinks, its failure must keep the same kind.
type failure struct {
	kind, text string
	step       int // counts from 1, and is past the last step during the final checks
}

func (f *failure) String() string { return fmt.Sprintf("%s (step %d): %s", f.kind, f.step, f.text) }

func newFailure(kind, format string, args ...any) *failure {
	return &failure{kind: kind, text: fmt.Sprintf(format, args...)}
}

// fail ends the enclosing try, as Fatalf ends a test.
func fail(kind, format string, args ...any) { panic(newFailure(kind, format, args...)) }

func check(err error) {
	if err != nil {
		fail("error", "%v", err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// try calls run, and returns its failure or nil.
func try(run func()) (f *failure) {
	defer func() {
		if r := recover(); r != nil {
			if f, _ = r.(*failure); f == nil {
				panic(r)
			}
		}
	}()
	run()
	return nil
}
