package main

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/mirror"
	"github.com/pulsemq/pulsemq/cmd/internal/credentials"
	"github.com/pulsemq/pulsemq/core"
)

func newMirror(s *session) *cobra.Command {
	return parentCommand("mirror", "Copy topics and groups from Kafka or another PulseMQ cluster",
		newMirrorCheck(s), newMirrorCopyACLs(s), newMirrorRun(s), newMirrorStatus(s), newMirrorPromote(s), newMirrorDemote(s))
}

// mirrorFlags are the flags that all mirror commands have.
type mirrorFlags struct {
	from, mechanism        string
	login                  credentials.Flags
	topics, excludedTopics []string
	groups, excludedGroups []string
	config, keptUsers      []string
	options                mirror.Options
}

func (f *mirrorFlags) register(cmd *cobra.Command) {
	f.registerSource(cmd)
	f.registerTopics(cmd)
}

func (f *mirrorFlags) registerTopics(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.topics, "topic", nil, "select only the topics that match this `pattern`, in which * is any text; repeatable")
	flags.StringArrayVar(&f.excludedTopics, "exclude-topic", nil, "leave out the topics that match this `pattern`; repeatable")
}

func (f *mirrorFlags) registerSource(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.from, "from", "", "the source's Kafka port: kafka://HOST:PORT,... or kafkas://HOST:PORT,... (TLS)")
	flags.StringVar(&f.login.CA, "from-ca", "", "use TLS for the source, and trust the CA certificates in this PEM `file`")
	flags.StringVar(&f.login.Cert, "from-cert", "", "authenticate to the source with the client certificate in this PEM `file`")
	flags.StringVar(&f.login.CertKey, "from-cert-key", "", "PEM `file` that contains the private key for --from-cert")
	flags.StringVar(&f.login.User, "from-user", "", "authenticate to the source as the user with this `name`")
	flags.StringVar(&f.login.SecretFile, "from-secret-file", "", "`file` that contains the password for --from-user")
	flags.StringVar(&f.mechanism, "from-sasl", mirror.Mechanisms[0],
		"SASL `mechanism` for --from-user: "+strings.Join(mirror.Mechanisms, ", "))
	flags.StringVar(&f.login.TokenFile, "from-token-file", "", "authenticate to the source with the bearer token in this `file`")
	flags.BoolVar(&f.login.AllowPlaintextToken, "from-allow-plaintext-token", false, "send the source's token to other hosts even without TLS")
	f.options.Interval = time.Second
}

func (f *mirrorFlags) registerNewTopics(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.config, "config", nil, "give the topics this setting instead of the source's, as `KEY=VALUE`; repeatable")
	flags.BoolVar(&f.options.AllowDataLoss, allowLossFlag, false, "apply --config even if it loses or reorders messages that are already here")
	flags.Uint16Var(&f.options.Replicas, "replicas", 0, "replication factor of new topics (default: the broker's)")
}

// acceptDefaults accepts flags that ask for the default behavior, because existing scripts pass them.
func acceptDefaults(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		cmd.Flags().BoolFunc(name, "this is always on", func(value string) error {
			if on, _ := strconv.ParseBool(value); !on {
				return errors.New("this can't be turned off")
			}
			return nil
		})
		cmd.Flags().Lookup(name).Hidden = true
	}
}

// registerUsers adds the flags of the commands that copy users.
func (f *mirrorFlags) registerUsers(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.options.Users, "users", false,
		"make the users, passwords, roles, permissions and quotas match a PulseMQ source's (needs the secure permission in both clusters)")
	declareKeptUsers(cmd, &f.keptUsers)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		f.options.UsersUndecided = !cmd.Flags().Changed("users")
		if len(f.keptUsers) > 0 && !f.options.Users {
			return usagef("--keep-user needs --users")
		}
		return nil
	}
}

// registerGroups adds the flags of the commands that copy offsets.
func (f *mirrorFlags) registerGroups(cmd *cobra.Command) {
	f.registerGroupSelection(cmd)
	cmd.Flags().DurationVar(&f.options.Interval, "interval", time.Second, "how often to read the source's topics and groups")
}

func (f *mirrorFlags) registerGroupSelection(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.groups, "group", nil, "select only the groups that match this `pattern`; repeatable")
	flags.StringArrayVar(&f.excludedGroups, "exclude-group", nil, "leave out the groups that match this `pattern`; repeatable")
}

// sourceFlagNames turns the errors of the destination's flags into those of the source's.
var sourceFlagNames = strings.NewReplacer("--", "--from-")

func (f *mirrorFlags) source() (*mirror.Source, error) {
	if f.from == "" {
		return nil, usagef("--from is required: the source's Kafka port, such as kafka://HOST:9092")
	}
	if err := f.login.Check(); err != nil {
		return nil, usagef("%s", sourceFlagNames.Replace(err.Error()))
	}
	source, err := mirror.NewSource(mirror.SourceConfig{URL: f.from, CA: f.login.CA, Cert: f.login.Cert,
		CertKey: f.login.CertKey, User: f.login.User, SecretFile: f.login.SecretFile, Mechanism: f.mechanism,
		TokenFile: f.login.TokenFile, AllowPlaintextToken: f.login.AllowPlaintextToken})
	if err != nil {
		return nil, usageError{err}
	}
	return source, nil
}

// withMirror connects to the destination and, if useSource is set, to the source.
func (s *session) withMirror(ctx context.Context, f *mirrorFlags, useSource bool, do func(*mirror.Mirror) error) (err error) {
	if f.options.Config, err = settings(f.config); err != nil {
		return err
	}
	if err := mirror.CheckConfig(f.options.Config); err != nil {
		return usagef("--config: %v", err)
	}
	if f.options.Interval < 10*time.Millisecond {
		return usagef("--interval %v: must be at least 10ms", f.options.Interval)
	}
	if slices.Contains(f.topics, "") || slices.Contains(f.groups, "") {
		return usagef("--topic and --group need a name or a pattern, but one is empty")
	}
	if f.options.KeepUsers, err = keptUsers(f.keptUsers); err != nil {
		return err
	}
	if f.options.Users && !useSource {
		return usagef("--users needs the source, so it cannot be used with --force")
	}
	var source *mirror.Source
	if useSource {
		if source, err = f.source(); err != nil {
			return err
		}
		defer source.Close()
	}
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	o := f.options
	o.Topics, o.Groups = mirror.Select(f.topics, f.excludedTopics), mirror.Select(f.groups, f.excludedGroups)
	o.ClusterID, o.Timeout, o.Log = client.ClusterID(), s.timeout, s.mirrorLog()
	return do(mirror.New(source, client.Admin(), o))
}

// mirrorLog returns the logger for a mirror's events. Both handlers escape control characters.
func (s *session) mirrorLog() *slog.Logger {
	if s.output == outputJSON {
		return slog.New(slog.NewJSONHandler(core.C1Escaper{Writer: s.err}, nil))
	}
	return slog.New(slog.NewTextHandler(s.err, nil))
}
