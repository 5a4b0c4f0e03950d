package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newScrub(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "scrub",
		Short: "Check stored messages for corruption",
		Long: `The broker scrubs its data in the background to find corruption before a consumer does. It
rereads all stored data once per storage.scrub-interval, at up to storage.scrub-rate bytes
per second. These commands show its progress or start a scrub now. To list the corruption
that was found, run pulsectl topic damage.`,
		Args: noArgument,
		RunE: func(*cobra.Command, []string) error {
			return usagef("missing subcommand, such as scrub status")
		},
	}
	cmd.AddCommand(newScrubStatus(s), newScrubStart(s))
	return cmd
}

// verifiedPartition is a partition in JSON output of scrub status.
type verifiedPartition struct {
	Topic         string `json:"topic"`
	Partition     uint32 `json:"partition"`
	SealedBytes   uint64 `json:"sealed_bytes"`
	VerifiedSince string `json:"verified_since,omitempty"`
	Verifying     bool   `json:"verifying"`
	Corruptions   uint32 `json:"damages"`
	Error         string `json:"error,omitempty"`
}

func newScrubStatus(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "status [TOPIC...]",
		Short: "Show when each partition was last verified",
		Long: `Lists the partitions of the given topics (all by default). Each row shows the size of the
sealed (closed) segments, whether a scrub is running, and the number of corrupt ranges.
Every segment sealed before VERIFIED SINCE has been checked after that time.`,
		Example: `  pulsectl scrub status
  pulsectl scrub status orders -o json`,
		ValidArgsFunction: s.moreTopicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			var all []verifiedPartition
			err := s.eachTopic(cmd.Context(), args, func(d *pulsemq.TopicDescription) error {
				for i := range d.Partitions {
					all = append(all, verified(d.Name, &d.Partitions[i]))
				}
				return nil
			})
			if err != nil {
				return err
			}
			if s.output == outputJSON {
				return printJSON(s, all...)
			}
			rows := make([][]string, 0, len(all))
			for _, p := range all {
				state := p.VerifiedSince
				if state == "" {
					state = "never"
				}
				if p.Verifying {
					state += ", in progress"
				}
				row := []string{p.Topic, strconv.FormatUint(uint64(p.Partition), 10),
					strconv.FormatUint(p.SealedBytes, 10), state,
					strconv.FormatUint(uint64(p.Corruptions), 10)}
				if p.Error != "" {
					row = append(row, p.Error)
				}
				rows = append(rows, row)
			}
			return s.table([]string{"TOPIC", "PARTITION", "SEALED BYTES", "VERIFIED SINCE",
				"CORRUPT RANGES"}, rows)
		},
	}
}

func verified(topic string, p *pulsemq.PartitionDescription) verifiedPartition {
	v := verifiedPartition{Topic: topic, Partition: p.Number}
	switch {
	case p.Err != nil:
		v.Error = p.Err.Error()
	case p.Storage == nil:
		v.Error = "the broker is too old to report scrub status"
	default:
		v.SealedBytes, v.Verifying, v.Corruptions = p.Storage.SealedBytes, p.Storage.Verifying,
			p.Storage.DamagesTotal
		if !p.Storage.VerifiedSince.IsZero() {
			v.VerifiedSince = p.Storage.VerifiedSince.UTC().Format(time.RFC3339)
		}
	}
	return v
}

// scrubPoll is the polling interval of scrub start --wait.
const scrubPoll = 200 * time.Millisecond

func newScrubStart(s *session) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:   "start [TOPIC...]",
		Short: "Start a scrub now",
		Long: `Scrubs the given topics (all topics by default) ahead of the regular schedule. The rate
limit storage.scrub-rate still applies.

The command returns immediately. With --wait, it waits for the scrub to finish, however
long that takes. It exits with 1 if any messages are corrupt, and with 3 if it could not
check every replica.

If a working disk cannot read a sector, this scrub declares its messages corrupt. Without a
healthy replica, its jobs then fail and its delayed messages are skipped instead of waiting.

In a cluster, the followers that are in sync are scrubbed too. A corrupt follower repairs
itself from the leader. --wait lists its corrupt ranges.`,
		Example: `  pulsectl scrub start orders --wait
  pulsectl scrub start`,
		ValidArgsFunction: s.moreTopicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			topics, bytes, failed := []string{}, uint64(0), error(nil)
			unscrubbed := map[topicPartition]bool{}
			err := s.eachTopicName(cmd.Context(), args,
				func(ctx context.Context, a *pulsemq.Admin, name string) error {
					started, err := a.VerifyTopic(ctx, name)
					if err != nil {
						return err
					}
					topics = append(topics, name)
					for _, v := range started {
						bytes += v.SealedBytes
						if v.Err != nil {
							unscrubbed[topicPartition{name, v.Partition}] = true
							failed = errors.Join(failed,
								fmt.Errorf("cannot scrub topic %s partition %d: %w", name,
									v.Partition, v.Err))
						}
					}
					return nil
				})
			if err != nil {
				return errors.Join(failed, err)
			}
			if s.output == outputJSON && !wait {
				err = printJSON(s, struct {
					Topics int    `json:"topics"`
					Bytes  uint64 `json:"bytes"`
				}{len(topics), bytes})
			} else if !wait {
				_, err = fmt.Fprintf(s.out,
					"scrubbing %s in %s; run pulsectl scrub status to see the progress\n",
					counted(bytes, "byte"), counted(len(topics), "topic"))
			}
			if err != nil || !wait {
				return errors.Join(failed, err)
			}
			if err = s.awaitScrub(cmd.Context(), topics, unscrubbed); failed != nil && errors.Is(err, errFindings) {
				return failed // errFindings would hide its message
			}
			return errors.Join(failed, err)
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false,
		"wait for the scrub to finish, and exit with 1 if any messages are corrupt")
	return cmd
}

type topicPartition struct {
	topic  string
	number uint32
}

// awaitScrub waits for the topics' scrubs to finish, and lists any corruption. The caller reports the
// partitions that are in unscrubbed at first.
func (s *session) awaitScrub(ctx context.Context, topics []string, unscrubbed map[topicPartition]bool) error {
	var found []corruption
	var skipped []string
	var done, left atomic.Int64
	stop := s.progress(func() string {
		return fmt.Sprintf("%d of %s scrubbed, %s in progress", done.Load(),
			counted(len(topics), "topic"), counted(left.Load(), "partition"))
	})
	defer stop()
	for _, topic := range topics {
		for {
			busy := int64(0)
			var here []corruption
			var unchecked []string
			var partitions []pulsemq.PartitionDescription
			if err := s.eachTopic(ctx, []string{topic}, func(d *pulsemq.TopicDescription) error {
				for i := range d.Partitions {
					if storage := d.Partitions[i].Storage; storage != nil && storage.Verifying {
						busy++
					}
				}
				left.Store(busy)
				partitions = d.Partitions
				here, unchecked = append(corruptionsOf(d), followerCorruptionsOf(d)...), uncheckedReplicas(d)
				return nil
			}); err != nil {
				return err
			}
			if busy == 0 {
				done.Add(1)
				for _, p := range partitions {
					if id := (topicPartition{topic, p.Number}); p.Err != nil && !unscrubbed[id] {
						unscrubbed[id] = true
						s.warnUnchecked(topic, &p)
					}
				}
				found, skipped = append(found, here...), append(skipped, unchecked...)
				break
			}
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(scrubPoll):
			}
		}
	}
	stop()
	if len(skipped) > 0 {
		fmt.Fprintf(s.err, "pulsectl: could not check %s; the first is %s. A replica is skipped if it is out of sync, if its leader changes or is down, or if the cluster is below feature level 5\n",
			counted(len(skipped), "replica"), skipped[0])
	}
	if len(found) == 0 {
		return s.reportCleanScrub(len(topics), len(unscrubbed), len(skipped))
	}
	return errors.Join(s.printCorruptions(found),
		fmt.Errorf("found corruption in %s", counted(len(found), "range")))
}

// reportCleanScrub prints the result of a scrub that has found no corruption. It returns errFindings if the scrub has
// skipped any partitions or replicas.
func (s *session) reportCleanScrub(topics, skippedPartitions, skippedReplicas int) error {
	result, outcome := counted(topics, "topic")+" verified: no corruption found", error(nil)
	if skippedPartitions > 0 {
		result, outcome = "the scrub is incomplete: "+counted(skippedPartitions, "partition")+" could not be checked", errFindings
	} else if skippedReplicas > 0 {
		result, outcome = "the scrub is incomplete: "+counted(skippedReplicas, "replica")+" could not be checked", errFindings
	}
	if s.output == outputJSON {
		return outcome
	}
	_, err := fmt.Fprintln(s.out, result)
	return cmp.Or(err, outcome)
}

// followerCorruptionsOf lists the corruption that the latest scrub found on followers.
func followerCorruptionsOf(d *pulsemq.TopicDescription) (found []corruption) {
	for _, p := range d.Partitions {
		if p.Storage == nil {
			continue
		}
		for _, f := range p.Storage.Followers {
			for _, one := range f.Damages {
				found = append(found, corruption{Topic: d.Name, Partition: p.Number, BaseOffset: one.Base,
					NextOffset: one.Next, Found: time.Now().UTC().Format(time.RFC3339), Follower: f.Node,
					Problem: fmt.Sprintf("corrupt on follower %d, which repairs its replica from the leader", f.Node)})
			}
		}
	}
	return found
}

// uncheckedReplicas names the replicas of a cluster for which the latest scrub has no result. It leaves out
// the partitions that are unavailable.
func uncheckedReplicas(d *pulsemq.TopicDescription) (names []string) {
	for _, p := range d.Partitions {
		for _, node := range p.Replicas {
			checked := p.Storage != nil && (node == p.Leader || slices.ContainsFunc(p.Storage.Followers,
				func(f pulsemq.FollowerVerification) bool { return f.Node == node }))
			if !checked && p.Err == nil {
				names = append(names, fmt.Sprintf("partition %d of %s on node %d", p.Number, d.Name, node))
			}
		}
	}
	return names
}
