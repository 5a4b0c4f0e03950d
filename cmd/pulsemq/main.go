// Pulsemq is the broker. Without a subcommand, it serves until SIGTERM.
//
// It exits with 0 after a clean shutdown, 1 on failure, and 2 for invalid arguments or
// configuration. A bug aborts it with SIGABRT. It logs to standard error.
package main

import (
	"os"
	"runtime"
)

// The main thread's name is the process's name. Keeping the main goroutine on that thread means
// that no shard or reactor runs there, so all of them can be named.
func init() { runtime.LockOSThread() }

func main() {
	crashBySignal()
	os.Exit(execute(newCommand(run), os.Args[1:]))
}
