package thread

import "sync/atomic"

var panicHook atomic.Pointer[func()]

// OnPanic sets the function that ReportPanic calls.
func OnPanic(hook func()) { panicHook.Store(&hook) }

// ReportPanic must be deferred. If the goroutine panics, it calls the hook, and the panic then continues.
func ReportPanic() {
	if cause := recover(); cause != nil {
		if hook := panicHook.Load(); hook != nil {
			(*hook)()
		}
		panic(cause)
	}
}
