package report

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
)

// progressEvery is how often the line is redrawn.
const progressEvery = 500 * time.Millisecond

// Progress is a progress line on a terminal.
type Progress struct {
	out     io.Writer // nil without a terminal
	stop    chan struct{}
	stopped sync.WaitGroup
}

// Terminal is w when it is a terminal, else nil.
func Terminal(w io.Writer) io.Writer {
	if file, ok := w.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
			return file
		}
	}
	return nil
}

// StartProgress starts drawing the line. count returns the records and errors so far, and is called
// from another goroutine.
func StartProgress(out io.Writer, what string, count func() (records, errors int64)) *Progress {
	p := &Progress{out: out, stop: make(chan struct{})}
	if out == nil {
		return p
	}
	p.stopped.Go(func() { p.draw(what, count) })
	return p
}

// Stop erases the line.
func (p *Progress) Stop() {
	close(p.stop)
	p.stopped.Wait()
}

func (p *Progress) draw(what string, count func() (records, errors int64)) {
	ticker := time.NewTicker(progressEvery)
	defer ticker.Stop()
	start, before, width := time.Now(), int64(0), 0
	last := start
	for {
		select {
		case <-p.stop:
			fmt.Fprintf(p.out, "\r%s\r", strings.Repeat(" ", width))
			return
		case now := <-ticker.C:
			records, rejected := count()
			line := fmt.Sprintf("%s  %3.0f s  %s records  %s/s", what, now.Sub(start).Seconds(),
				Grouped(records),
				Grouped(int64(float64(records-before)/now.Sub(last).Seconds())))
			if rejected > 0 {
				line += fmt.Sprintf("  %s rejected", Grouped(rejected))
			}
			fmt.Fprintf(p.out, "\r%-*s", width, line)
			before, last, width = records, now, max(width, len(line))
		}
	}
}
