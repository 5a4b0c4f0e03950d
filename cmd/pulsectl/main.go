// Pulsectl is the PulseMQ command-line tool. It manages topics, produces and consumes messages, and
// inspects data directories.
//
// It exits with 0 on success, 1 on failure, and 2 for invalid arguments.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(execute(ctx, streams{in: os.Stdin, out: os.Stdout, err: os.Stderr}, os.Args[1:]))
}
