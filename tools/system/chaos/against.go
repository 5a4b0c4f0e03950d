package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// runAgainst sends a light load to a broker that another program runs and disrupts. For each line
// of input, it verifies all messages so far and prints their number. Any failed send is an error.
func runAgainst(address, user, secretFile string, input io.Reader) error {
	ctx := context.Background()
	secret, err := os.ReadFile(secretFile)
	if err != nil {
		return err
	}
	topic := role{name: fmt.Sprint("load-", time.Now().Unix()), partitions: 6, sizes: []int{500},
		windows: 200}
	w, err := newWorkload(ctx, address, []role{topic},
		pulsemq.ClientUser(user, strings.TrimSpace(string(secret))))
	if err != nil {
		return err
	}
	defer w.close()
	w.cluster, w.churn, w.throttle = true, nil, 100*time.Millisecond
	if err := w.create(ctx); err != nil {
		return err
	}
	for lines := bufio.NewScanner(input); ; {
		stop := w.start(ctx, rand.New(rand.NewPCG(1, 0)))
		more := lines.Scan()
		if more {
			err = w.awaitAcks(ctx, 60)
		}
		stop()
		if err != nil {
			return err
		}
		if w.rejections() > 0 {
			return fmt.Errorf("some sends failed: %v", w.rejected)
		}
		records, err := w.verify(ctx)
		if err != nil || !more {
			return err
		}
		fmt.Printf("%d messages verified\n", records)
	}
}

// start runs the workload in the background. The function that it returns stops the workload, and
// waits for the result of every message.
func (c *workload) start(ctx context.Context, random *rand.Rand) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		c.run(ctx, random)
		close(done)
	}()
	return func() {
		cancel()
		<-done
	}
}

// awaitAcks waits until count more messages have been acknowledged.
func (c *workload) awaitAcks(ctx context.Context, count int) error {
	_, before := c.counts()
	return process.Poll(ctx, deliverWait, func() error {
		_, acked := c.counts()
		return process.Want(acked >= before+count, "%d messages were acknowledged, want %d",
			acked-before, count)
	})
}
