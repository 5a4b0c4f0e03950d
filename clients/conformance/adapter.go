package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// An adapter carries out requests, many at a time.
type adapter interface {
	Call(object, verb string, f line.Fields) line.Fields
}

// program is an adapter in a process of its own.
type program struct {
	command *exec.Cmd
	input   io.WriteCloser
	ended   chan struct{}
	lastID  atomic.Int64
	waiting sync.Map // request id -> chan line.Fields
}

func startAdapter(command []string) (*program, error) {
	p := &program{command: exec.Command(command[0], command[1:]...), ended: make(chan struct{})}
	p.command.Stderr = os.Stderr
	output, err := p.command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if p.input, err = p.command.StdinPipe(); err != nil {
		return nil, err
	}
	if err := p.command.Start(); err != nil {
		return nil, err
	}
	go p.read(bufio.NewReader(output))
	return p, nil
}

func (p *program) read(output *bufio.Reader) {
	defer close(p.ended)
	for {
		text, err := output.ReadString('\n')
		if err != nil {
			return
		}
		id, fields, _ := strings.Cut(strings.TrimSpace(text), " ")
		if response, ok := p.waiting.LoadAndDelete(id); ok {
			response.(chan line.Fields) <- line.Parse(fields)
		} else {
			fmt.Fprint(os.Stderr, "adapter: ", text)
		}
	}
}

func (p *program) Call(object, verb string, f line.Fields) line.Fields {
	id, response := strconv.FormatInt(p.lastID.Add(1), 10), make(chan line.Fields, 1)
	p.waiting.Store(id, response)
	fmt.Fprintln(p.input, id, object, verb, f) // one write, which the file keeps whole
	select {
	case fields := <-response:
		return fields
	case <-p.ended:
		return line.Fields{"error": adapterEnded}
	}
}

// adapterEnded is the error that no scenario can expect.
const adapterEnded = "ADAPTER_ENDED"

func (p *program) close() {
	p.input.Close()
	select {
	case <-p.ended:
	case <-time.After(5 * time.Second):
		p.command.Process.Kill()
	}
	p.command.Wait()
}
