package thread

import (
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"
)

var mainBefore, mainAfter string

// Package initialization runs on the main thread.
func init() {
	mainBefore = nameIn("/proc/self/comm")
	Own(Shard, 0)
	mainAfter = nameIn("/proc/self/comm")
}

func nameIn(file string) string {
	name, _ := os.ReadFile(file)
	return string(name)
}

func threadsNamed(name string) (count int) {
	files, _ := filepath.Glob("/proc/self/task/*/comm")
	for _, file := range files {
		if nameIn(file) == name+"\n" {
			count++
		}
	}
	return count
}

func TestTheProcessKeepsItsName(t *testing.T) {
	if mainBefore == "" || mainAfter != mainBefore {
		t.Errorf("the process was renamed from %q to %q", mainBefore, mainAfter)
	}
}

func TestOnlyTheOwnerRunsUnderTheName(t *testing.T) {
	var started, ended sync.WaitGroup
	const others = 20
	end := make(chan struct{})
	started.Add(others)
	ended.Go(func() {
		runtime.LockOSThread() // as gnet does around its loop
		defer runtime.UnlockOSThread()
		Own(Replication, 12)
		for range others { // each of these needs a thread
			ended.Go(func() {
				runtime.LockOSThread()
				started.Done()
				<-end
			})
		}
		<-end
	})
	started.Wait()
	if n := threadsNamed("replication-12"); n != 1 {
		t.Errorf("%d threads have the name, want 1", n)
	}
	close(end)
	ended.Wait()
	for deadline := time.Now().Add(time.Minute); threadsNamed("replication-12") > 0; {
		if time.Now().After(deadline) {
			t.Fatal("the named thread outlived its goroutine")
		}
		time.Sleep(time.Millisecond)
	}
}
