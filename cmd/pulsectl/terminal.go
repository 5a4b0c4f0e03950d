package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"
)

// isTerminal says whether a stream is a terminal. A buffer, a file, a pipe and /dev/null are none.
func isTerminal(stream any) bool {
	file, is := stream.(*os.File)
	return is && term.IsTerminal(int(file.Fd()))
}

// ask puts a question on standard error and says whether the answer begins with a y.
func (s *session) ask(ctx context.Context, question string) (bool, error) {
	fmt.Fprintf(s.err, "%s [y/N] ", question)
	answer, err := bufio.NewReader(newInterruptible(ctx, s.in)).ReadString('\n')
	if err != nil {
		fmt.Fprintln(s.err)
	}
	if err == io.EOF { // nobody answers
		err = nil
	}
	return strings.HasPrefix(strings.ToLower(strings.TrimSpace(answer)), "y"), err
}

// console is standard error. On a terminal it can have a last line that is written anew and makes
// way for all others.
type console struct {
	out      io.Writer
	terminal bool

	mu    sync.Mutex
	shown bool // the last line is there
}

func newConsole(out io.Writer) *console { return &console{out: out, terminal: isTerminal(out)} }

// lineErase takes the cursor to the beginning of its line and clears that.
const lineErase = "\r\x1b[K"

func (c *console) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.erase()
	return c.out.Write(p)
}

func (c *console) erase() {
	if c.shown {
		_, _ = io.WriteString(c.out, lineErase)
		c.shown = false
	}
}

// show writes the last line anew.
func (c *console) show(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = io.WriteString(c.out, lineErase+text)
	c.shown = true
}

func (c *console) hide() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.erase()
}

const (
	progressAfter = time.Second // what is done by then needs no progress
	progressEvery = 250 * time.Millisecond
)

// progress shows on a terminal how far a long run is, until stop is called. It shows nothing when
// standard error is no terminal, and when the results come to the same one.
func (s *session) progress(text func() string) (stop func()) {
	if !s.err.terminal || s.output == outputJSON && isTerminal(s.out) {
		return func() {}
	}
	end := make(chan struct{})
	var shower sync.WaitGroup
	shower.Go(func() {
		for wait := progressAfter; ; wait = progressEvery {
			select {
			case <-end:
				return
			case <-time.After(wait):
			}
			s.err.show(text())
		}
	})
	return sync.OnceFunc(func() {
		close(end)
		shower.Wait()
		s.err.hide()
	})
}
