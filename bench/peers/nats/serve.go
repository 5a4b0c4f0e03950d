package nats

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	startWait  = 30 * time.Second
	retryPause = 100 * time.Millisecond

	// Version names the server that is linked in.
	Version = "NATS " + server.VERSION

	// Values of sync_interval.
	SyncAlways  = "always"
	SyncDefault = "default"
)

// Serve runs a JetStream server in a directory until ctx is done, and logs its address as a line of
// JSON. It uses a configuration file, so all other settings keep their usual defaults. routes are
// the cluster addresses of all nodes, starting with this one. The node is named after its
// directory. It serves clients on a free loopback port, or on the default port if it has its own host.
func Serve(ctx context.Context, log io.Writer, dir, syncInterval string, routes []string) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	setting := ""
	switch syncInterval {
	case SyncAlways:
		setting = "  sync_interval: always\n"
	case SyncDefault:
	default:
		return fmt.Errorf("sync interval %q: must be %s or %s", syncInterval, SyncAlways,
			SyncDefault)
	}
	file := filepath.Join(dir, "server.conf")
	listen := "127.0.0.1:-1"
	if len(routes) > 1 && !strings.HasPrefix(routes[0], "127.") {
		host, _, _ := strings.Cut(routes[0], ":")
		listen = fmt.Sprint(host, ":", server.DEFAULT_PORT)
	}
	text := fmt.Sprintf("listen: %q\njetstream {\n  store_dir: %q\n%s}\n",
		listen, filepath.Join(dir, "store"), setting)
	if len(routes) > 1 {
		text += fmt.Sprintf("server_name: %q\ncluster {\n  name: peers\n  listen: %q\n  routes: [\"nats://%s\"]\n}\n",
			filepath.Base(dir), routes[0], strings.Join(routes[1:], `", "nats://`))
	}
	if err := os.WriteFile(file, []byte(text), 0o666); err != nil {
		return err
	}
	options, err := server.ProcessConfigFile(file)
	if err != nil {
		return err
	}
	options.NoSigs, options.NoLog = true, true
	s, err := server.NewServer(options)
	if err != nil {
		return err
	}
	s.Start()
	defer s.WaitForShutdown()
	defer s.Shutdown()
	if !s.ReadyForConnections(startWait) {
		return errors.New("the server is not accepting connections")
	}
	for len(routes) > 1 && !s.JetStreamIsCurrent() && ctx.Err() == nil {
		time.Sleep(retryPause)
	}
	line, err := json.Marshal(map[string]string{"msg": "ready", "address": s.Addr().String(),
		"version": server.VERSION})
	if err != nil {
		return err
	}
	fmt.Fprintf(log, "%s\n", line)
	<-ctx.Done()
	return nil
}

// ServerName returns the name of a node and of its directory.
func ServerName(node int) string { return fmt.Sprint("nats-", node) }
