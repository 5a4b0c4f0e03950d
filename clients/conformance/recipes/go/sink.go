//go:build ignore

// This file has the programs' settings, and their stand-in for a database. The runner controls both.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

var programs = map[string]func(context.Context, *pulsemq.Client){}

var (
	sessionTimeout   = pulsemq.GroupSessionTimeout(duration("APP_SESSION_MS"))
	rebalanceTimeout = pulsemq.GroupRebalanceTimeout(duration("APP_REBALANCE_MS"))
	pollInterval     = pulsemq.GroupMaxPollInterval(duration("APP_HANDLER_MS"))
	handleTimeout    = pulsemq.QueueHandleTimeout(duration("APP_HANDLER_MS"))
)

func main() {
	ctx := context.Background()
	client, err := pulsemq.Connect(ctx, os.Getenv("APP_BROKERS"),
		pulsemq.ClientUser(os.Getenv("APP_USER"), os.Getenv("APP_PASSWORD")))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	programs[os.Args[1]](ctx, client)
}

func duration(name string) time.Duration {
	d, err := time.ParseDuration(os.Getenv(name) + "ms")
	must(err)
	return d
}

// must panics instead of exiting, so that a program's deferred calls close its consumer.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func values(records []pulsemq.Record) (all [][]byte) {
	for _, record := range records {
		all = append(all, record.Value)
	}
	return all
}

// work does the work on the messages with these values.
func work(values any) error { return workUntil(context.Background(), values) }

// workUntil is like work, but gives up when the context is done.
func workUntil(ctx context.Context, values any) error { return call(ctx, "work", values) }

// committed reports that a commit of the messages with these values has succeeded.
func committed(values any) { must(call(context.Background(), "committed", values)) }

func call(ctx context.Context, verb string, values any) error {
	conn, err := net.Dial("tcp", "127.0.0.1:"+os.Getenv("APP_SINK_PORT"))
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	fmt.Fprintf(conn, "%s %s\n", verb, values)
	if reply, _ := io.ReadAll(conn); string(reply) != "ok\n" {
		return errors.New("the sink failed")
	}
	return nil
}
