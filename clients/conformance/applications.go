package main

import (
	"context"
	"os"
	"os/signal"
	"regexp"
	"syscall"

	"github.com/pulsemq/pulsemq/clients/conformance/applications"
)

// runApplications runs the recipes of an SDK's README. A signal ends their processes and brokers too.
func runApplications(options applications.Options, only string) (err error) {
	if options.Only, err = regexp.Compile(only); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return applications.Run(ctx, options, os.Stdout)
}
