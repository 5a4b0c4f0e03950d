package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

const (
	readyWait = 60 * time.Second
	stopWait  = 60 * time.Second

	// logLinesMax is how much of a broker's log is shown when something fails.
	logLinesMax = 20
)

// server is a broker's process. It is ready when it prints {"msg":"ready","address":"HOST:PORT"},
// or Kafka's or Iggy's equivalent.
type server struct {
	address string
	native  string // PulseMQ's own port, if address is its Kafka port
	command *exec.Cmd
	log     []string      // the last lines; read only after exited is closed
	exited  chan struct{} // closed when the process has ended
	err     error
}

func startServer(ctx context.Context, program string, arguments ...string) (*server, error) {
	return startCommand(ctx, exec.Command(program, arguments...))
}

func startCommand(ctx context.Context, command *exec.Cmd) (*server, error) {
	s, program := &server{command: command, exited: make(chan struct{})}, command.Path
	// Don't let it receive the terminal's interrupt signal.
	s.command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, err := s.command.StderrPipe()
	if err != nil {
		return nil, err
	}
	command.Stdout = command.Stderr
	if err := s.command.Start(); err != nil {
		return nil, err
	}
	ready := make(chan string, 1)
	go func() {
		s.follow(output, ready)
		s.err = s.command.Wait()
		close(s.exited)
	}()
	timeout := time.NewTimer(readyWait)
	defer timeout.Stop()
	select {
	case s.address = <-ready:
		return s, nil
	case <-s.exited:
		return nil, fmt.Errorf("%s did not start (%v):\n%s", program, s.err,
			strings.Join(s.log, "\n"))
	case <-ctx.Done():
		return nil, errors.Join(context.Cause(ctx), s.stop())
	case <-timeout.C:
		return nil, errors.Join(fmt.Errorf("%s is not ready after %v", program, readyWait),
			s.stop())
	}
}

func (s *server) follow(output io.Reader, ready chan<- string) {
	lines := bufio.NewScanner(output)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		if s.log = append(s.log, lines.Text()); len(s.log) > logLinesMax {
			s.log = s.log[1:]
		}
		var line struct{ Msg, Address string }
		if json.Unmarshal(lines.Bytes(), &line) == nil && line.Msg == "ready" ||
			strings.HasSuffix(lines.Text(), "Kafka Server started") ||
			strings.Contains(lines.Text(), "listeners started") {
			select {
			case ready <- line.Address:
			default: // already reported as ready
			}
		}
	}
	// Keep draining after an overlong line, so that the broker does not block.
	_, _ = io.Copy(io.Discard, output)
}

// stop sends SIGTERM, and then SIGKILL if the process does not exit.
func (s *server) stop() error { return s.end(syscall.SIGTERM) }

// kill skips the clean shutdown, for data that is about to be removed.
func (s *server) kill() error { return s.end(syscall.SIGKILL) }

func (s *server) end(signal syscall.Signal) error {
	if s == nil { // it never started
		return nil
	}
	select {
	case <-s.exited:
		return fmt.Errorf("%s exited unexpectedly (%v):\n%s", s.command.Path, s.err,
			strings.Join(s.log, "\n"))
	default:
	}
	if err := s.command.Process.Signal(signal); err != nil {
		return err
	}
	timeout := time.NewTimer(stopWait)
	defer timeout.Stop()
	select {
	case <-s.exited:
		return nil
	case <-timeout.C:
		_ = s.command.Process.Kill() // it may have ended just now
		<-s.exited
		return fmt.Errorf("%s did not exit within %v", s.command.Path, stopWait)
	}
}
