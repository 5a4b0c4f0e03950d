package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newRemote(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remote",
		Short: "Inspect and manage tiered storage",
		Long: `A topic with remote.storage.enable=true is uploaded to the broker's bucket (remote.url), and
keeps only its newest messages on the local disk. These commands show and control the uploads.

To test a bucket or to restore a cluster from it, use pulsemq remote.`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newRemoteStatus(s), newRemoteFlush(s), newRemoteVerify(s), newRemoteResume(s))
	return cmd
}

// optionalTopic accepts one topic name or none. It rejects an empty name, which an unset shell
// variable would otherwise turn into the whole cluster.
func optionalTopic(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) > 1:
		return usagef("%s takes at most one TOPIC, but got %d arguments: %q", cmd.CommandPath(), len(args), args)
	case len(args) == 1 && args[0] == "":
		return usagef("the topic's name is empty")
	}
	return nil
}

// topicArgument returns the argument that optionalTopic has accepted, or "".
func topicArgument(args []string) string { return strings.Join(args, "") }

func newRemoteFlush(s *session) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:   "flush [TOPIC]",
		Short: "Upload restore points now",
		Long: `Uploads a restore point for each partition of TOPIC, or of all tiered topics, without waiting
for remote.restore.point.ms.

With --wait, the command returns once a restore would include everything that these topics
stored before the command started. It reads the restore points back, and looks for every
object. Use it before a planned move, after stopping the clients. --wait needs the operate
permission on the cluster.

Without TOPIC, the command needs the operate and manage permissions on the cluster, and it
lists the topics that are not tiered. A restore brings those back empty.

` + remoteWaitHelp + `

Exits with 3 if an object is missing from the bucket, or is known to be corrupt.`,
		Example:           "  pulsectl remote flush --wait\n  pulsectl remote flush orders",
		Args:              optionalTopic,
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			flush := operate.RemoteFlush{Topic: topicArgument(args), Wait: wait}
			progress, err := s.runRemote(cmd.Context(), wait, flush.Step)
			switch {
			case err != nil:
			case s.output == outputJSON:
				err = printJSON(s, progress)
			case wait:
				_, err = fmt.Fprintf(s.out, "flushed %s\n", counted(progress.Partitions, "partition"))
			default:
				_, err = fmt.Fprintf(s.out, "flushing %s; run pulsectl remote status to see the progress\n",
					counted(progress.Partitions, "partition"))
			}
			if err == nil && progress.MissingObjects > 0 {
				return errFindings
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the restore points and the metadata are in the bucket")
	return cmd
}

const remoteWaitHelp = `There is no time limit while the work proceeds. The command fails if the bucket or a
partition's leader stays unavailable for longer than --timeout.`

func newRemoteVerify(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "verify TOPIC",
		Short: "Check that a topic's objects in the bucket are intact",
		Long: `Has each partition's leader download all of its objects and restore points, and verify their
checksums. The leader replaces what it can, and the command reports the objects that are
missing or corrupt. It also deletes objects that are no longer needed.

This downloads the whole topic. pulsectl remote flush --wait is a quicker check, which finds
missing objects but not corrupt ones.

` + remoteWaitHelp + `

Exits with 3 if an object is missing or corrupt.`,
		Example:           "  pulsectl remote verify orders",
		Args:              cobra.MatchAll(oneArgument("TOPIC"), optionalTopic),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			verification := operate.RemoteVerification{Topic: args[0]}
			if _, err := s.runRemote(cmd.Context(), true, verification.Step); err != nil {
				return err
			}
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				status, err := verification.Status(ctx, a)
				if err != nil {
					return err
				}
				return s.printVerified(&status)
			})
		},
	}
}

// verifiedRemote is a partition in JSON output of remote verify.
type verifiedRemote struct {
	Topic          string `json:"topic"`
	Partition      uint32 `json:"partition"`
	RemoteBytes    uint64 `json:"remote_bytes"`
	MissingObjects uint32 `json:"missing_objects"`
	MissingKey     string `json:"missing_key,omitempty"`
}

func (s *session) printVerified(status *operate.RemoteStatus) (err error) {
	var all []verifiedRemote
	var missing [][]string
	for _, t := range status.Topics {
		for _, p := range t.Partitions {
			all = append(all, verifiedRemote{t.Topic, p.Partition, p.RemoteBytes, p.MissingObjects, p.MissingKey})
			if p.MissingObjects > 0 {
				missing = append(missing, []string{t.Topic, fmt.Sprint(p.Partition), fmt.Sprint(p.MissingObjects), p.MissingKey})
			}
		}
	}
	switch {
	case s.output == outputJSON:
		err = printJSON(s, all...)
	case len(missing) == 0:
		_, err = fmt.Fprintf(s.out, "%s verified: no objects are missing or corrupt\n", counted(len(all), "partition"))
	default:
		err = s.table([]string{"TOPIC", "PARTITION", "MISSING OR CORRUPT", "FIRST KEY"}, missing)
		fmt.Fprintln(s.err, "pulsectl: the brokers upload again what is still on their disks. For the rest, put the objects back and verify again, or trim the topic past them")
	}
	if err == nil && len(missing) > 0 {
		return errFindings
	}
	return err
}

// runRemote starts an operation. With wait, it repeats step until the operation is done.
func (s *session) runRemote(ctx context.Context, wait bool,
	step func(context.Context, *pulsemq.Admin) (operate.RemoteProgress, error)) (operate.RemoteProgress, error) {
	client, err := s.connect(ctx)
	if err != nil {
		return operate.RemoteProgress{}, err
	}
	defer client.Close()
	var latest atomic.Pointer[operate.RemoteProgress]
	latest.Store(&operate.RemoteProgress{})
	defer s.progress(func() string {
		p := latest.Load()
		return fmt.Sprintf("%d of %s done", p.Partitions-p.Pending, counted(p.Partitions, "partition"))
	})()
	noted, calm, fewest := false, time.Now(), math.MaxInt
	for began := calm; ; {
		short, cancel := context.WithTimeout(ctx, s.timeout)
		p, err := step(short, client.Admin())
		cancel()
		// Among thousands of partitions, some request is always being retried.
		if latest.Store(&p); p.Pending < fewest {
			fewest, calm = p.Pending, time.Now()
		}
		switch {
		case err != nil:
			return p, err
		case p.Done:
			for _, warning := range p.Warnings {
				fmt.Fprintf(s.err, "pulsectl: %s\n", printable(warning))
			}
			return p, nil
		case p.Trouble && (!wait || time.Since(calm) > s.timeout):
			return p, errors.New(printable(p.Waiting))
		case !wait:
			return p, nil
		case !p.Trouble:
			calm = time.Now()
		}
		if p.Waiting != "" && !noted && time.Since(began) > silentMax {
			fmt.Fprintf(s.err, "pulsectl: waiting: %s\n", printable(p.Waiting))
			noted = true
		}
		select {
		case <-ctx.Done():
			return p, ctx.Err()
		case <-time.After(operate.RemotePoll):
		}
	}
}
