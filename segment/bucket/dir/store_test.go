package dir

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func do(s *Store, kind core.BucketOpKind, key string) error {
	op := core.BucketOp{Kind: kind, Key: key, Data: [][]byte{[]byte("data")}}
	s.Do(context.Background(), &op)
	return op.Err
}

func TestMissingDirectory(t *testing.T) {
	root := filepath.Join(t.TempDir(), "remote")
	for kind := core.BucketPut; kind <= core.BucketDelete; kind++ {
		if err := do(Open(root, false), kind, "a"); !errors.Is(err, core.ErrBucketDenied) {
			t.Errorf("%s in a directory that is not mounted: got %v, want a denial", kind, err)
		}
	}
	if err := do(Open(root, true), core.BucketList, ""); err != nil {
		t.Errorf("listing the default directory before its first use: %v", err)
	}
	if _, err := os.Stat(root); err == nil {
		t.Error("the directory was created without a put")
	}
}

func TestKeysStayInsideTheDirectory(t *testing.T) {
	s := Open(filepath.Join(t.TempDir(), "remote"), true)
	for _, key := range []string{"../a", "a/../../b", "/a", "a//b", "a/.uploads/b", "."} {
		for kind := core.BucketPut; kind <= core.BucketDelete; kind++ {
			if err := do(s, kind, key); !errors.Is(err, core.ErrBucketDenied) {
				t.Errorf("%s %q: got %v, want a denial", kind, key, err)
			}
		}
	}
}

func TestNothingIsLeftBehind(t *testing.T) {
	root := t.TempDir()
	abandoned, old := filepath.Join(root, "c", uploadsDir, "1"), time.Now().Add(-2*core.Day)
	s := Open(root, false)
	if err := errors.Join(os.MkdirAll(filepath.Dir(abandoned), 0o700), os.WriteFile(abandoned, nil, 0o600),
		os.Chtimes(abandoned, old, old), do(s, core.BucketPut, "c/p/data/a"),
		do(s, core.BucketDelete, "c/p/data/a")); err != nil {
		t.Fatal(err)
	}
	if entries, err := os.ReadDir(root); err != nil || len(entries) > 0 {
		t.Errorf("the bucket still has %v (%v)", entries, err)
	}
}

// Opening a named pipe blocks, like a call to a network file system that is down.
func TestHungCallIsAbandoned(t *testing.T) {
	root := t.TempDir()
	pipe := filepath.Join(root, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	op := core.BucketOp{Kind: core.BucketGet, Key: "pipe", Data: [][]byte{{0}}}
	if Open(root, false).Do(ctx, &op); !errors.Is(op.Err, context.DeadlineExceeded) {
		t.Errorf("got %v, want a timeout", op.Err)
	}
	if writer, err := os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0); err == nil {
		writer.Close() // this releases the abandoned call
	}
}

func TestAbandonedPayloadIsNotTouched(t *testing.T) {
	memory := []byte("kept")
	p := &payload{parts: [][]byte{memory}}
	p.detach()
	_, writeErr := p.Write([]byte("lost"))
	if _, readErr := p.Read(make([]byte, 4)); writeErr == nil || readErr == nil || string(memory) != "kept" {
		t.Errorf("the memory is %q; write: %v; read: %v", memory, writeErr, readErr)
	}
}

// A leader uploads a restore point and then deletes the previous one, so a list must never find neither.
func TestListFindsTheReplacementOfAVanishedKey(t *testing.T) {
	s := Open(t.TempDir(), false)
	err := do(s, core.BucketPut, "c/point/1")
	s.stat = func(path string) (os.FileInfo, error) {
		s.stat = os.Stat
		err = errors.Join(err, do(s, core.BucketPut, "c/point/2"), do(s, core.BucketDelete, "c/point/1"))
		return os.Stat(path)
	}
	op := core.BucketOp{Kind: core.BucketList, Key: "c/point/"}
	if s.Do(context.Background(), &op); err != nil || len(op.Keys) != 1 || op.Keys[0].Key != "c/point/2" {
		t.Errorf("got %+v, want only c/point/2 (%v)", op.BucketResult, err)
	}

	lists := 0
	s.stat = func(string) (os.FileInfo, error) { lists++; return nil, os.ErrNotExist }
	if s.Do(context.Background(), &op); op.Err != nil || len(op.Keys) > 0 || lists != listTriesMax {
		t.Errorf("while keys keep vanishing: got %+v after %d tries", op.BucketResult, lists)
	}
}

func TestListPagesThroughALargeDirectory(t *testing.T) {
	root := t.TempDir()
	var want, got []string
	for i := range 2*core.BucketListMax + 1 {
		want = append(want, fmt.Sprintf("%05d", i))
		if err := os.WriteFile(filepath.Join(root, want[i]), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for op := (core.BucketOp{Kind: core.BucketList}); op.After == "" || op.More; op.After = got[len(got)-1] {
		if Open(root, false).Do(context.Background(), &op); len(op.Keys) == 0 {
			t.Fatalf("after %q: got %+v", op.After, op.BucketResult)
		}
		for _, k := range op.Keys {
			got = append(got, k.Key)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %d keys, want all %d in order", len(got), len(want))
	}
}

// Reading the directory again for each page would take quadratic time.
func TestListReadsADirectoryOnceForAllPages(t *testing.T) {
	s := Open(t.TempDir(), false)
	page := func(after string) (keys []string) {
		op := core.BucketOp{Kind: core.BucketList, Key: "c/", After: after, Limit: 2}
		if s.Do(context.Background(), &op); op.Err != nil {
			t.Fatal(op.Err)
		}
		for _, k := range op.Keys {
			keys = append(keys, k.Key)
		}
		return keys
	}
	put := func(keys ...string) {
		for _, key := range keys {
			if err := do(s, core.BucketPut, key); err != nil {
				t.Fatal(err)
			}
		}
	}
	put("c/data/1", "c/data/2", "c/data/5", "c/data/6")
	page("")
	put("c/data/4")
	if got := page("c/data/2"); !slices.Equal(got, []string{"c/data/5", "c/data/6"}) {
		t.Errorf("the second page is %q, want the keys that existed at the first", got)
	}
	page("") // this list is abandoned
	put("c/data/3")
	page("")
	if got := page("c/data/2"); !slices.Equal(got, []string{"c/data/3", "c/data/4"}) {
		t.Errorf("the second page of a new list is %q, want every key that was put before that list", got)
	}
}
