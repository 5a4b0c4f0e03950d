package applications

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// restartDelay keeps a program that fails at startup from using a whole CPU.
const restartDelay = 500 * time.Millisecond

// unfinishedText is in every SDK's text for the error UNFINISHED.
const unfinishedText = "was not acked"

// instance is one process of a program.
type instance struct {
	number   int
	pid      int
	stopping atomic.Bool  // the runner wants it to exit, so it is not restarted
	reports  atomic.Int64 // its lines of output, which are all warnings or errors
	exited   chan struct{}
}

func (i *instance) String() string { return fmt.Sprint("process ", i.number) }

func (i *instance) hasExited() bool {
	select {
	case <-i.exited:
		return true
	default:
		return false
	}
}

func (i *instance) terminate() {
	i.stopping.Store(true)
	if !i.hasExited() {
		syscall.Kill(i.pid, syscall.SIGTERM)
	}
}

// kill ends the process and its children, as the end of a container does.
func (i *instance) kill() {
	i.stopping.Store(true)
	if !i.hasExited() {
		syscall.Kill(-i.pid, syscall.SIGKILL)
	}
	<-i.exited
}

// launch starts a process under a supervisor, which restarts it with the current password if it exits by itself.
func (t *trial) launch(password string) (*instance, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.ctx.Err(); err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	command := t.project.script(t.ctx, "run", t.program.identifier())
	command.Env = append(command.Env,
		"APP_BROKERS=mq://"+t.broker.address, "APP_USER="+userName, "APP_PASSWORD="+password,
		fmt.Sprint("APP_SINK_PORT=", listener.Addr().(*net.TCPAddr).Port),
		fmt.Sprint("APP_SESSION_MS=", t.timeouts.session.Milliseconds()),
		fmt.Sprint("APP_REBALANCE_MS=", t.timeouts.rebalance.Milliseconds()),
		fmt.Sprint("APP_HANDLER_MS=", t.timeouts.handler.Milliseconds()))
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
	output, err := command.StdoutPipe()
	if err == nil {
		command.Stderr = command.Stdout
		err = command.Start()
	}
	if err != nil {
		listener.Close()
		return nil, err
	}
	i := &instance{number: len(t.instances) + 1, pid: command.Process.Pid, exited: make(chan struct{})}
	t.instances = append(t.instances, i)
	t.note("%s starts", i)
	go t.sink.serve(listener, i)
	go func() {
		t.follow(i, output)
		err := command.Wait()
		listener.Close()
		t.note("%s ended with %s", i, command.ProcessState)
		if err == nil && !i.stopping.Load() {
			t.ledger.violate(exitStatus, "%s stopped working, but exited with status 0", i)
		}
		close(i.exited)
		t.restartUnlessStopped(i)
	}()
	return i, nil
}

// follow copies a process's output to the transcript. An error that the sink caused is not a report of the SDK.
func (t *trial) follow(i *instance, output io.Reader) {
	lines := bufio.NewReader(output)
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		t.note("%s: %.300s", i, strings.TrimRight(line, "\n"))
		if !strings.Contains(line, sinkFailure) {
			i.reports.Add(1)
		}
		if strings.Contains(line, unfinishedText) {
			t.reportedUnfinished.Store(true)
		}
	}
}

func (t *trial) restartUnlessStopped(i *instance) {
	time.Sleep(restartDelay)
	if i.stopping.Load() {
		return
	}
	if _, err := t.launch(*t.password.Load()); err != nil {
		t.note("%s was not restarted: %v", i, err)
	}
}
