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

// isTerminal reports whether a stream is a terminal. Buffers, files, pipes and /dev/null are not.
func isTerminal(stream any) bool {
	file, is := stream.(*os.File)
	return is && term.IsTerminal(int(file.Fd()))
}

// ask prompts on standard error and reports whether the response starts with y.
func (s *session) ask(ctx context.Context, question string) (bool, error) {
	fmt.Fprintf(s.err, "%s [y/N] ", question)
	response, err := bufio.NewReader(newInterruptible(ctx, s.in)).ReadString('\n')
	if err != nil {
		fmt.Fprintln(s.err)
	}
	if err == io.EOF { // no response
		err = nil
	}
	return strings.HasPrefix(strings.ToLower(strings.TrimSpace(response)), "y"), err
}

// console wraps standard error. On a terminal it can show a status line that is updated in place
// and stays below other output.
type console struct {
	out      io.Writer
	terminal bool

	mu    sync.Mutex
	shown bool // the status line is visible
}

func newConsole(out io.Writer) *console { return &console{out: out, terminal: isTerminal(out)} }

// lineErase moves the cursor to the start of the line and clears the line.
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

// show redraws the status line.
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
	progressAfter = time.Second // shorter runs show no progress
	progressEvery = 250 * time.Millisecond
)

// progress shows the progress of a long run until stop is called. It shows nothing if standard
// error is not a terminal, or if the results go to the same terminal.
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
