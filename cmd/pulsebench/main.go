// Pulsebench measures a PulseMQ broker's throughput and latency, and verifies that every
// acknowledged record was stored.
//
// It exits with 0 on success, 1 if the run or its verification failed, and 2 for invalid arguments.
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
	os.Exit(execute(ctx, streams{out: os.Stdout, err: os.Stderr}, os.Args[1:]))
}
