package host

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// Server is a server under test: either a child process or an external broker.
type Server struct {
	Address string // for clients
	Admin   string // for metrics; may be empty
	Data    string // the broker's data directory; empty if unknown

	program   string
	arguments []string
	dir       string // temporary; removed with the server
	process   *process.Process
}

// StartBroker starts a broker on free ports, with its data in a new temporary directory.
func StartBroker(program, dir string, more ...string) (*Server, error) {
	own, err := os.MkdirTemp(dir, "pulsebench-broker-")
	if err != nil {
		return nil, err
	}
	data := filepath.Join(own, "data")
	s := &Server{Data: data, program: program, dir: own,
		arguments: append([]string{"--data-dir", data, "--listen", "127.0.0.1:0", "--admin",
			"127.0.0.1:0"}, more...)}
	if err := s.Start(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(own))
	}
	return s, nil
}

// NodeServer wraps a running cluster node. The caller remains responsible for stopping it.
func NodeServer(n *process.Node) *Server {
	return &Server{Address: n.Clients, Admin: n.Admin, Data: n.Data, process: n.Process}
}

// StartEcho starts this program as a no-op server.
func StartEcho(dir string, arguments ...string) (*Server, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	own, err := os.MkdirTemp(dir, "pulsebench-echo-")
	if err != nil {
		return nil, err
	}
	s := &Server{program: program, dir: own,
		arguments: append([]string{"echo", "--listen", "127.0.0.1:0"}, arguments...)}
	if err := s.Start(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(own))
	}
	return s, nil
}

// Start starts the process, or restarts it on new ports after Kill or Terminate.
func (s *Server) Start() error {
	p, err := process.Start(s.program, filepath.Join(s.dir, "log"), s.arguments...)
	if err != nil {
		return err
	}
	s.process, s.Address, s.Admin = p, p.Address, p.Admin
	return nil
}

// Kill ends the process abruptly, like a crash.
func (s *Server) Kill() error { return s.process.Kill() }

// Terminate shuts the process down cleanly.
func (s *Server) Terminate() error { return s.process.Terminate() }

// Stop stops the process and removes its files. It leaves an external broker alone.
func (s *Server) Stop() error {
	if s.process == nil {
		return nil
	}
	var err error
	if s.process.Alive() == nil {
		err = s.process.Terminate()
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}

// Destroy ends the process in any state, and removes its files.
func (s *Server) Destroy() {
	if s.process == nil {
		return
	}
	s.process.Destroy()
	os.RemoveAll(s.dir)
}

// Usage returns the server's resource use so far, or false if it is unknown.
func (s *Server) Usage(ctx context.Context) (Usage, bool) {
	if s.process != nil {
		if u, err := UsageOf(s.process.PID()); err == nil {
			return u, true
		}
	}
	if s.Admin == "" {
		return Usage{}, false
	}
	page, err := ReadPage(ctx, s.Admin)
	return page.Usage(), err == nil
}

// CPUTime returns the server's CPU time so far, or 0 if it is unknown.
func (s *Server) CPUTime() time.Duration {
	u, _ := s.Usage(context.Background())
	return u.CPU
}

// RestartCold restarts the broker, and evicts its files from the page cache while it is down.
func (s *Server) RestartCold() error {
	if err := errors.Join(s.Terminate(), s.DropCaches()); err != nil {
		return err
	}
	return s.Start()
}

// DropCaches evicts the broker's files from the page cache, so that reads go to the disk.
func (s *Server) DropCaches() error { return s.eachFile(dropCache) }

// StoredBytes returns the size of the broker's files, or 0 if its data directory is unknown.
func (s *Server) StoredBytes() (total int64, err error) {
	if s.Data == "" {
		return 0, nil
	}
	err = s.eachFile(func(name string) error {
		info, err := os.Stat(name)
		if err == nil {
			total += info.Size()
		}
		return err
	})
	return total, err
}

func (s *Server) eachFile(do func(name string) error) error {
	return filepath.WalkDir(s.Data, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = do(name)
		}
		if errors.Is(err, fs.ErrNotExist) { // a running broker has removed or renamed it
			return nil
		}
		return err
	})
}
