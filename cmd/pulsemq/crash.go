package main

import (
	"os"
	"runtime/debug"

	"golang.org/x/sys/unix"
)

// crashBySignal makes a panic or fatal runtime error dump all goroutine stacks and end the process
// with SIGABRT. Go would otherwise exit with 2, which here means that the configuration is invalid
// and a restart won't help.
//
// Core dumps are disabled unless GOTRACEBACK=crash is set, because they can be as large as
// memory.limit and contain messages.
func crashBySignal() {
	if os.Getenv("GOTRACEBACK") == "crash" {
		return
	}
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_CORE, &limit) == nil {
		limit.Cur = 0
		_ = unix.Setrlimit(unix.RLIMIT_CORE, &limit) // else there is a core file
	}
	debug.SetTraceback("crash")
}
