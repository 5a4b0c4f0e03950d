package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
)

const (
	healthcheckTimeout      = 5 * time.Second // for each request
	healthcheckBodyBytesMax = 4096
)

// errNotChecked means that there is no admin port to ask. That must not get a working container restarted.
var errNotChecked = errors.New("not checked")

func newHealthcheck(sources *config.Sources) *cobra.Command {
	var pid int
	var ready bool
	cmd := &cobra.Command{
		Use:   "healthcheck",
		Short: "Check the health of the broker on this machine",
		Long: `Exits with 0 if the broker is healthy, and with 1 otherwise. A single broker must be
alive (/healthz) and ready (/readyz). A cluster node only has to be alive, unless you
add --ready. This is the container image's health check. It needs no credentials.

To find the admin port, it needs the broker's environment variables and flags. On Linux,
--pid reads them from the broker's process, or from the init process that runs it.
Without --ready, the check passes if that process doesn't run a broker, if its settings
can't be read, or if admin.port is 0.`,
		Example: `  pulsemq healthcheck --config /etc/pulsemq.yaml
  pulsemq healthcheck --pid 1 --ready`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			loaded, err := loadForHealthcheck(cmd.Root(), sources, pid)
			if err == nil {
				err = checkHealth(&loaded.Config, ready)
			}
			result := "healthy"
			if errors.Is(err, errNotChecked) && !ready {
				result = err.Error()
			} else if err != nil {
				return failure{exitFailure, err} // Docker reserves exit code 2
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), result)
			return err
		},
	}
	cmd.Flags().IntVar(&pid, "pid", 0, "use the settings of the broker with this process `ID`")
	cmd.Flags().BoolVar(&ready, "ready", false, "fail unless the broker is ready, even in a cluster")
	return cmd
}

// loadForHealthcheck loads the settings of a process, or this command's own settings if pid is 0.
func loadForHealthcheck(root *cobra.Command, sources *config.Sources, pid int) (*config.Loaded, error) {
	if pid == 0 {
		loaded, _, err := load(*sources)
		return loaded, err
	}
	words, err := readProcessList(pid, "cmdline")
	if err != nil {
		return nil, fmt.Errorf("--pid %d: %w", pid, err)
	}
	if !adoptBrokerFlags(root, words) {
		return nil, fmt.Errorf("%w: process %d doesn't run a broker", errNotChecked, pid)
	}
	// An entrypoint script may have set variables. Another user's variables are unreadable.
	if environ, err := readProcessList(pid, "environ"); err == nil {
		sources.Environ = environ
	}
	loaded, _, err := load(*sources)
	if err != nil { // the file may have changed since the broker started
		return nil, fmt.Errorf("%w: %w", errNotChecked, err)
	}
	return loaded, nil
}

func readProcessList(pid int, name string) ([]string, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00"), err
}

// adoptBrokerFlags applies the flags of a command line, and reports whether it runs a broker.
func adoptBrokerFlags(root *cobra.Command, words []string) bool {
	if len(words) > 2 && words[1] == "--" { // an init process, such as docker-init
		words = words[2:]
	}
	if filepath.Base(words[0]) != root.Name() || root.ParseFlags(words[1:]) != nil || root.Flags().NArg() > 0 {
		return false
	}
	root.PersistentPreRun(root, nil)
	return true
}

// checkHealth returns an error unless the broker with these settings is healthy.
func checkHealth(c *core.Config, ready bool) error {
	if c.Admin.Port == 0 {
		return fmt.Errorf("%w: admin.port is 0, but the health check needs a fixed port", errNotChecked)
	}
	// A node needs its peers to become ready, and Swarm's DNS lists only healthy containers.
	paths := []string{"/healthz"}
	if ready || !c.Cluster.Enabled() {
		paths = append(paths, "/readyz")
	}
	address := here(net.JoinHostPort(c.Admin.Host, strconv.Itoa(c.Admin.Port)))
	scheme := "http://"
	if c.TLS.Enabled() {
		scheme = "https://"
	}
	for _, path := range paths {
		err := requestProbe(scheme + address + path)
		if errors.Is(err, http.ErrSchemeMismatch) { // security.admin-port leaves the port open
			err = requestProbe("http://" + address + path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// requestProbe doesn't verify the certificate, which rarely covers the loopback address. The request
// contains no credentials.
func requestProbe(url string) error {
	client := http.Client{Timeout: healthcheckTimeout, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	response, err := client.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return nil
	}
	reason, _ := io.ReadAll(io.LimitReader(response.Body, healthcheckBodyBytesMax))
	return fmt.Errorf("%s returned %s", url, strings.TrimSpace(response.Status+" "+string(reason)))
}
