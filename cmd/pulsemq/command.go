package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"syscall"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/thread"
	"github.com/pulsemq/pulsemq/shard/metadata"
	"github.com/spf13/cobra"
)

// The exit codes, as scripts rely on them.
const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2
)

// runner serves until ctx is done and then stops cleanly.
type runner func(ctx context.Context, cfg core.Config, log *slog.Logger) error

// failure ends the program with an exit code. If err is set, execute prints it. Otherwise the error
// has already been reported.
type failure struct {
	code int
	err  error
}

func (f failure) Error() string {
	if f.err == nil {
		return "failed"
	}
	return f.err.Error()
}

// execute runs the command line and returns the exit code.
func execute(root *cobra.Command, args []string) int {
	if len(args) > 1 && (args[0] == "--version" || args[0] == "-v") &&
		!strings.HasPrefix(args[1], "-") {
		args = args[:1] // or cobra would hand the flag to a command of that name
	}
	root.SetArgs(args)
	err := root.Execute()
	if err == nil {
		return exitOK
	}
	// Any error that our commands did not return is cobra's, about flags or arguments.
	f := failure{exitUsage, err}
	if errors.As(err, &f) && f.err == nil {
		return f.code
	}
	fmt.Fprintf(root.ErrOrStderr(), "pulsemq: %v\n", f.err)
	if f.code == exitUsage {
		fmt.Fprintln(root.ErrOrStderr(), "Run pulsemq --help for usage.")
	}
	return f.code
}

// newCommand builds the command line around the broker.
func newCommand(run runner) *cobra.Command {
	sources := config.Sources{Environ: os.Environ()}
	root := &cobra.Command{
		Use:   "pulsemq",
		Short: "A durable message broker",
		Long: `pulsemq runs a PulseMQ broker: durable streams and work queues. By default, a
message is on disk before it is acknowledged.

The broker listens on port 9090 for PulseMQ clients and on 9092 for Kafka clients.
The admin port, 9080, serves the web console, the HTTP API, metrics and health checks.
These ports listen on loopback. On any other address, you must set the data directory,
and clients must authenticate unless you set security.login=none.

Settings come from a YAML file, environment variables (PULSEMQ_NETWORK_PORT=9090),
--set, and the other flags. Later sources override earlier ones. docs/CONFIG.md
describes every setting, and "pulsemq config print" shows the effective values.

Logs go to standard error, as text on a terminal and as JSON lines otherwise. The
JSON log has a "ready" line once clients can connect. SIGTERM shuts the broker down.

Exit codes: 0 after a clean shutdown, 1 on failure, 2 for invalid usage or
configuration. An internal bug aborts the process with SIGABRT (134 in a shell).`,
		Example: `  pulsemq
  pulsemq --data-dir /var/lib/pulsemq --listen 0.0.0.0:9090
  pulsemq --config /etc/pulsemq.yaml --set durability.mode=batch`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	flags := root.PersistentFlags()
	texts := []struct {
		name, usage string
		target      **string
	}{
		{"config", "read settings from this YAML `file`", &sources.File},
		{"data-dir", "`directory` where the broker stores its data", &sources.DataDir},
		{"listen", "`host:port` to listen on for clients", &sources.Listen},
		{"admin", "`host:port` of the admin port (console, HTTP API, metrics, health checks)",
			&sources.Admin},
	}
	for _, text := range texts {
		flags.String(text.name, "", text.usage)
	}
	// StringArray, not StringSlice: a value may hold commas.
	flags.StringArrayVar(&sources.Sets, "set", nil,
		"override a setting with `key=value` (repeatable)")
	root.PersistentPreRun = func(cmd *cobra.Command, _ []string) {
		for _, text := range texts {
			if flag := cmd.Flags().Lookup(text.name); flag.Changed {
				*text.target = new(flag.Value.String())
			}
		}
	}

	// Not cobra's own --version: its template would have the linker keep every method of every
	// type.
	version := root.Flags().BoolP("version", "v", false, "print the version")
	root.Args = func(cmd *cobra.Command, args []string) error {
		if *version {
			return nil
		}
		return cobra.NoArgs(cmd, args)
	}
	root.RunE = func(cmd *cobra.Command, _ []string) error {
		if *version {
			return printVersion(cmd)
		}
		return serve(cmd, sources, run)
	}
	configCommand := &cobra.Command{
		Use:   "config",
		Short: "Check or print the configuration",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return failure{exitUsage, errors.New("config needs a subcommand: check or print")}
		},
	}
	configCommand.AddCommand(newConfigCheck(&sources), newConfigPrint(&sources))
	root.AddCommand(configCommand, newDoctor(&sources), newHealthcheck(&sources), newRemote(&sources), newVersion())
	return root
}

// serve loads the configuration and runs the broker until it is told to stop.
func serve(cmd *cobra.Command, sources config.Sources, run runner) error {
	// The log settings are unknown until the configuration is loaded.
	log := newLogger(cmd.ErrOrStderr(), &core.Config{})
	loaded, code, err := load(sources)
	if err != nil {
		var faults core.ConfigErrors
		if !errors.As(err, &faults) {
			log.Error("cannot start", "error", err.Error())
		}
		for _, f := range faults {
			log.Error("configuration is wrong", "key", f.Key, "value", f.Value, "source", f.Source,
				"problem", f.Problem)
		}
		return failure{code: code}
	}
	if logging := &loaded.Config.Log; forPeople(cmd.ErrOrStderr(), logging.Format) {
		logging.Format = core.LogText
	} else {
		logging.Format = core.LogJSON
	}
	log = newQueuedLogger(cmd.ErrOrStderr(), &loaded.Config)
	thread.OnPanic(func() { queueOf(log).flush(logFlushWait) })

	ctx, release := untilStopped(cmd.Context(), log, hasTerminal())
	defer release()
	defer queueOf(log).flush(logFlushWait)
	loaded.LogKeptShards(log)
	if err := run(ctx, loaded.Config, log); err != nil {
		if errors.Is(err, syscall.EROFS) && newNotifier().socket != "" {
			err = fmt.Errorf("%w; if systemd's sandbox protects this directory, add it to ReadWritePaths= with: systemctl edit pulsemq", err)
		}
		queueOf(log).flush(logFlushWait) // a full queue would drop the most important line
		level := slog.LevelError
		if errors.Is(err, metadata.ErrLeft) {
			level = slog.LevelInfo
		}
		log.Log(context.Background(), level, "failed", "error", err.Error())
		return failure{code: exitFailure}
	}
	return nil
}

// load reads the configuration for this machine. On error it also returns the exit code.
func load(sources config.Sources) (*config.Loaded, int, error) {
	machine, err := config.Machine()
	if err != nil {
		return nil, exitFailure, err
	}
	loaded, faults := config.Load(sources, machine)
	if faults != nil {
		return nil, exitUsage, faults
	}
	return loaded, exitOK, nil
}
