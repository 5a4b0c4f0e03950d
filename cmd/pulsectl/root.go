package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cmd/internal/credentials"
	"github.com/pulsemq/pulsemq/core"
)

// Exit codes. Scripts rely on them.
const (
	exitOK = iota
	exitFailure
	exitUsage
	exitFindings
)

// brokersEnv names the brokers when --brokers is not given.
const brokersEnv = "PULSECTL_BROKERS"

const brokersDefault = "127.0.0.1:9090"

// streams are the standard streams of a call.
type streams struct {
	in       io.Reader
	out, err io.Writer
}

// session is what every command of one call shares.
type session struct {
	args    []string
	in      io.Reader
	out     io.Writer
	err     *console
	outage  *outage
	brokers string
	login   credentials.Flags
	profile string
	output  string
	timeout time.Duration
	started bool // the arguments were right and a command runs

	omitted        string      // describes the rows that a listing has left out because of -n
	skippedCorrupt atomic.Bool // see reportSkipped
	allowStale     bool        // see listingCommands
	anyRelease     bool        // the command also works with brokers that are too old for the others

	abort     context.CancelCauseFunc // ends the command; nil if it can do without the other nodes
	rejection sync.Once               // see reportRejection

	credentialsRejected chan struct{} // has a value if the client has started to retry rejected credentials
}

// execute runs one call and returns its exit code.
func execute(ctx context.Context, s streams, args []string) int {
	call := &session{args: args, in: s.in, out: s.out, err: newConsole(s.err), credentialsRejected: make(chan struct{}, 1)}
	call.outage = &outage{session: call, gone: map[string]bool{}}
	root := newRoot(call)
	root.SetArgs(args)
	root.SetIn(s.in)
	root.SetOut(s.out)
	root.SetErr(s.err)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	if errors.Is(err, errFindings) {
		return exitFindings
	}
	fmt.Fprintf(s.err, "pulsectl: %s%s%s\n", call.formatError(err), staleHint(cmd, err), call.suggest(ctx, cmd, err))
	if usage := (usageError{}); errors.As(err, &usage) || errors.As(err, &operate.InputError{}) ||
		!call.started {
		fmt.Fprintf(s.err, "Run '%s --help' for usage.\n", cmd.CommandPath())
		return exitUsage
	}
	return exitFailure
}

func newRoot(call *session) *cobra.Command {
	root := &cobra.Command{
		Use:   "pulsectl",
		Short: "Command-line tool for the PulseMQ message broker",
		Long: `pulsectl sends and reads messages, and manages PulseMQ topics, queues and clusters.

It connects to the brokers given by --brokers, ` + brokersEnv + ` or the current profile.
The default is ` + brokersDefault + `.

Exit codes: 0 success, 1 failure, 2 invalid usage, 3 a check found a problem.`,
		Example: `  pulsectl topic create orders --partitions 4
  echo hello | pulsectl produce orders
  pulsectl consume orders
  pulsectl topic offsets orders --at -1h -o json`,
		Version:       core.Version,
		Args:          noArgument,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if call.output != outputTable && call.output != outputJSON {
				return usagef("--output %q: must be %s or %s", call.output, outputTable,
					outputJSON)
			}
			if call.timeout <= 0 {
				return usagef("--timeout %v: must be greater than 0", call.timeout)
			}
			if !cmd.DisableFlagParsing { // shell completion parses them later
				if err := call.checkRepeatedFlags(cmd); err != nil {
					return err
				}
			}
			call.anyRelease = cmd.HasParent() && cmd.Parent().Name() == upgradeCommand
			return call.useProfile(cmd)
		},
	}
	brokers := os.Getenv(brokersEnv)
	if brokers == "" {
		brokers = brokersDefault
	}
	flags := root.PersistentFlags()
	flags.StringVar(&call.brokers, "brokers", brokers,
		"bootstrap brokers: HOST:PORT,..., mq://HOST:PORT,..., mqs://HOST:PORT,... (TLS) or unix:DATA/admin.sock")
	flags.Lookup("brokers").DefValue = brokersDefault // the help must not print a password from the environment
	call.login.Register(flags)
	flags.StringVar(&call.profile, "profile", os.Getenv(profileEnv),
		"use the brokers and credentials of the profile with this `name`")
	flags.StringVarP(&call.output, "output", "o", outputTable,
		"output format: table, or json for one JSON object per line")
	flags.DurationVar(&call.timeout, "timeout", 15*time.Second, "timeout for each request")
	_ = root.RegisterFlagCompletionFunc("output",
		cobra.FixedCompletions([]string{outputTable, outputJSON},
			cobra.ShellCompDirectiveNoFileComp))
	addCommands(root, call)
	root.SetFlagErrorFunc(flagFault)
	root.SetGlobalNormalizationFunc(withKafkaFlags)
	call.watch(root)
	return root
}

// watch records when a command starts running. Any earlier error from cobra, such as a missing
// flag, is a usage error.
func (s *session) watch(cmd *cobra.Command) {
	if run := cmd.RunE; run != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			s.started = true
			if err := s.untilRejected(cmd, func() error { return run(cmd, args) }); err != nil {
				return err
			}
			return s.checkComplete(cmd)
		}
	}
	for _, sub := range cmd.Commands() {
		s.watch(sub)
	}
}

// connect opens a client, within the timeout.
func (s *session) connect(ctx context.Context) (*pulsemq.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	defer time.AfterFunc(silentMax, s.outage.silent).Stop()
	options := []pulsemq.ClientOption{pulsemq.ClientName("pulsectl"),
		pulsemq.ClientVersion(core.Version), pulsemq.ClientAllowStale(s.allowStale),
		pulsemq.ClientRequestTimeout(s.timeout), pulsemq.ClientDial(s.outage.dial),
		pulsemq.ClientLogger(slog.New(retriedErrors{slog.DiscardHandler, s}))}
	if s.overSocket() {
		options = append(options, pulsemq.ClientOnConnection(s.watchOtherNodes))
	}
	client, err := s.connectTo(ctx, s.brokers, options...)
	if err != nil {
		return nil, err
	}
	if err := s.checkRelease(ctx, client.Admin()); err != nil {
		client.Close()
		return nil, err
	}
	if s.abort != nil {
		d, _ := client.Admin().DescribeCluster(ctx) // the command's own requests report other errors
		s.reportDenials(d.Nodes)
	}
	return client, nil
}

// checkRelease fails if the brokers are too old. A command could otherwise omit what they can't list, such as jobs.
func (s *session) checkRelease(ctx context.Context, a *pulsemq.Admin) error {
	if s.anyRelease {
		return nil
	}
	err := a.CheckSupported(ctx)
	if errors.Is(err, pulsemq.ErrBrokerTooOld) {
		return fmt.Errorf("%w; use the pulsectl of the broker's release, or see pulsectl upgrade check --help", err)
	}
	return err
}

// connectTo calls pulsemq.Connect with this invocation's TLS settings and credentials.
func (s *session) connectTo(ctx context.Context, brokers string,
	options ...pulsemq.ClientOption) (*pulsemq.Client, error) {
	if err := cmp.Or(credentials.CheckBrokers(brokers), s.login.Check()); err != nil {
		return nil, usageError{err}
	}
	// A command has reported its unacknowledged messages by the time it closes the client.
	options = append(options, pulsemq.ClientFlushTimeout(time.Second))
	client, err := pulsemq.Connect(ctx, brokers, append(options, s.login.Options(s.brokers)...)...)
	return client, s.explainConnect(err)
}

// admin runs one administrative request, within the timeout.
func (s *session) admin(ctx context.Context, do func(context.Context, *pulsemq.Admin) error) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return do(ctx, client.Admin())
}
