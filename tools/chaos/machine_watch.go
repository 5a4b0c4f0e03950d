package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// watchMachine tells a starved machine from a broker at fault: beside the brokers it sleeps and
// syncs a file, again and again. The function that it returns ends that, and says how it went.
func watchMachine(ctx context.Context, folder string) (end func() string, err error) {
	f, err := os.Create(filepath.Join(folder, "machine-watch"))
	if err != nil {
		return nil, err
	}
	const pause = 100 * time.Millisecond
	ctx, cancel := context.WithCancel(ctx)
	var late, synced time.Duration
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer f.Close()
		for ctx.Err() == nil {
			began := time.Now()
			time.Sleep(pause)
			woke := time.Now()
			_, _ = f.WriteAt([]byte{1}, 0) // only the time counts
			_ = f.Sync()
			late, synced = max(late, woke.Sub(began)-pause), max(synced, time.Since(woke))
		}
	})
	return func() string {
		cancel()
		watcher.Wait()
		return fmt.Sprintf("the machine woke a sleeper up to %v late, and took up to %v for a sync",
			late.Round(time.Millisecond), synced.Round(time.Millisecond))
	}, nil
}

// watchPauses measures how long this process is kept from running. The function that it returns
// ends the measurement, and returns the longest pause.
func watchPauses() (end func() time.Duration) {
	const interval = 10 * time.Millisecond
	var ended atomic.Bool
	longest, last := make(chan time.Duration), time.Now()
	go func() {
		var pause time.Duration
		for done := false; !done; done = ended.Load() {
			time.Sleep(interval)
			now := time.Now()
			pause, last = max(pause, now.Sub(last)-interval), now
		}
		longest <- pause
	}()
	return func() time.Duration {
		ended.Store(true)
		return <-longest
	}
}
