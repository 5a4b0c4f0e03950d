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

func newHealthcheck(sources *config.Sources) *cobra.Command {
	var pid int
	cmd := &cobra.Command{
		Use:   "healthcheck",
		Short: "Check that the broker on this machine is ready",
		Long: `Requests /healthz and /readyz from the admin port. Exits with 0 if both succeed, and
with 1 otherwise. It needs no credentials. This is the container image's health check.

To find the port, it needs the broker's environment variables and flags. On Linux,
--pid reads the flags from the broker's process, or from the init process that runs it.`,
		Example: `  pulsemq healthcheck --config /etc/pulsemq.yaml
  pulsemq healthcheck --pid 1`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if pid != 0 {
				if err := adoptFlags(cmd.Root(), pid); err != nil {
					return failure{exitFailure, fmt.Errorf("--pid %d: %w", pid, err)}
				}
			}
			loaded, _, err := load(*sources)
			if err == nil {
				err = checkHealth(&loaded.Config)
			}
			if err != nil {
				return failure{exitFailure, err} // Docker reserves exit code 2
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), "ready")
			return err
		},
	}
	cmd.Flags().IntVar(&pid, "pid", 0, "use the flags of the broker with this process `ID`")
	return cmd
}

// adoptFlags applies the flags that follow "pulsemq" in a process's command line, if there are any.
func adoptFlags(root *cobra.Command, pid int) error {
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return err
	}
	words := strings.Split(string(line), "\x00")
	for i, word := range words {
		if filepath.Base(word) == root.Name() {
			err := root.ParseFlags(words[i+1:])
			root.PersistentPreRun(root, nil)
			return err
		}
	}
	return nil
}

// checkHealth returns an error unless the broker with these settings is alive and ready.
func checkHealth(c *core.Config) error {
	if c.Admin.Port == 0 {
		return errors.New("admin.port is 0, but the health check needs a fixed port")
	}
	address := here(net.JoinHostPort(c.Admin.Host, strconv.Itoa(c.Admin.Port)))
	scheme := "http://"
	if c.TLS.Enabled() {
		scheme = "https://"
	}
	for _, path := range []string{"/healthz", "/readyz"} {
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
