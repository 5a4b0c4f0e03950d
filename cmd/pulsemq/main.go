// Pulsemq is the broker. Without a subcommand, it serves until SIGTERM.
//
// It exits with 0 after a clean shutdown, 1 on failure, and 2 for invalid arguments or
// configuration. A bug aborts it with SIGABRT. It logs to standard error.
package main

import (
	"os"
)

func main() {
	crashBySignal()
	os.Exit(execute(newCommand(run), os.Args[1:]))
}
