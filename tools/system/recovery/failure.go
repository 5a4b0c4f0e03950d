package main

import "fmt"

// A failure is a broken promise. While a history shrinks, its failure must keep the same kind.
type failure struct{ kind, text string }

func (f *failure) String() string { return f.kind + ": " + f.text }

// fail ends the enclosing try, as Fatalf ends a test.
func fail(kind, format string, args ...any) { panic(&failure{kind, fmt.Sprintf(format, args...)}) }

// requestFailed is the kind of failure that a killed broker causes.
const requestFailed = "error"

func check(err error) {
	if err != nil {
		fail(requestFailed, "%v", err)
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
