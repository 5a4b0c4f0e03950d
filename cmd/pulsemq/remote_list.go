package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/words"
	"github.com/pulsemq/pulsemq/cluster/restore"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func newRemoteList(sources *config.Sources) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list [CLUSTER]",
		Short: "List the clusters in the bucket, or one cluster's topics",
		Long: `Lists the clusters that have uploaded to the bucket in remote.url, the most recently
active first. With a cluster's ID, it lists that cluster's topics and the age of their
restore points. It changes nothing.

Exit codes: 0 on success, 1 on failure or if the bucket has no clusters, 2 for invalid
usage or configuration.`,
		Example: `  pulsemq remote list --config /etc/pulsemq.yaml
  pulsemq remote list 6f1c9a0e52d84b7f8a3e1d20c4b5967a --set remote.url=s3://archive/pulsemq`,
		Args: cobra.MaximumNArgs(1),
	}
	return runOnBucket(cmd, sources, func(b *offlineBucket, output string, args []string) (err error) {
		var report printable
		if len(args) == 0 {
			report, err = listClusters(cmd.Context(), b)
		} else {
			report, err = listTopics(cmd.Context(), b, args[0])
		}
		if err == nil {
			err = printReport(cmd, output, report)
		}
		if err != nil {
			return failure{exitFailure, err}
		}
		return nil
	})
}

// clusterList is the output of pulsemq remote list.
type clusterList struct {
	Clusters []listedCluster `json:"clusters"`
	Holds    []listedHold    `json:"holds,omitempty"`
}

type listedHold struct {
	Cluster  string    `json:"cluster"`
	Holder   string    `json:"restored_cluster"`
	Since    time.Time `json:"since,omitzero"`
	Finished bool      `json:"finished"`
}

func listedHoldOf(h restore.Hold) listedHold {
	return listedHold{h.Cluster, h.Holder, uploadTime(h.Since), h.Finished}
}

func (h listedHold) describe() string {
	if !h.Finished {
		return fmt.Sprintf("The unfinished restore %s, started %s, holds all objects of %s.", h.Holder, ago(h.Since), h.Cluster)
	}
	return fmt.Sprintf("Cluster %s, restored %s, holds objects of %s.", h.Holder, ago(h.Since), h.Cluster)
}

type listedCluster struct {
	ID       string    `json:"id"`
	Uploaded time.Time `json:"metadata_uploaded,omitzero"`
	Nodes    int       `json:"nodes"`
	Restored bool      `json:"restored"`
	Topics   []string  `json:"topics"`
	// Error says why the cluster cannot be restored as it is.
	Error string `json:"error,omitempty"`
}

func listClusters(ctx context.Context, b *offlineBucket) (*clusterList, error) {
	ids, err := restore.Clusters(ctx, b)
	if err != nil {
		return nil, b.explain(err)
	}
	list := new(clusterList)
	for _, id := range ids {
		s, err := restore.ReadSnapshot(ctx, b.options(restore.Options{Cluster: id}))
		if errors.Is(err, restore.ErrUnknownCluster) {
			continue // an unfinished restore, or a directory that is not PulseMQ's
		}
		holds, holdsErr := restore.Holds(ctx, b, id)
		for _, h := range holds {
			list.Holds = append(list.Holds, listedHoldOf(h))
		}
		c := listedCluster{ID: id, Topics: []string{}}
		if err = cmp.Or(err, holdsErr); err != nil {
			c.Error = err.Error()
		}
		if s != nil {
			c.Uploaded, c.Nodes, c.Restored = uploadTime(s.Modified), len(s.State.Nodes()), s.State.Restored()
			s.State.View().TopicsAfter("", func(t *core.Topic) bool {
				if !core.TopicReserved(t.Name) {
					c.Topics = append(c.Topics, t.Name)
				}
				return true
			})
		}
		list.Clusters = append(list.Clusters, c)
	}
	if len(list.Clusters) == 0 {
		return nil, b.errEmpty()
	}
	slices.SortStableFunc(list.Clusters, func(a, b listedCluster) int { return b.Uploaded.Compare(a.Uploaded) })
	return list, nil
}

func (l *clusterList) writeText(w io.Writer) error {
	const topicsShownMax = 3
	table, problems := newTable(w), ""
	fmt.Fprintln(table, "CLUSTER\tMETADATA UPLOADED\tNODES\tRESTORED\tTOPICS")
	for _, c := range l.Clusters {
		if c.Error != "" {
			problems += fmt.Sprintf("\nCluster %s: %s\n", c.ID, c.Error)
		}
		if c.Uploaded.IsZero() && c.Error != "" {
			fmt.Fprintf(table, "%s\t-\t-\t-\t-\n", c.ID)
			continue
		}
		restored, topics := "no", strings.Join(c.Topics[:min(len(c.Topics), topicsShownMax)], ", ")
		if c.Restored {
			restored = "yes"
		}
		if more := len(c.Topics) - topicsShownMax; more > 0 {
			topics += fmt.Sprintf(" and %d more", more)
		}
		fmt.Fprintf(table, "%s\t%s\t%d\t%s\t%s\n", c.ID, ago(c.Uploaded), c.Nodes, restored, topics)
	}
	if len(l.Holds) > 0 {
		fmt.Fprintln(table, "\nHolds (see pulsemq remote release --help):")
	}
	for _, h := range l.Holds {
		fmt.Fprintf(table, "  %s\n", h.describe())
	}
	fmt.Fprint(table, problems)
	return table.Flush()
}

// clusterContents lists what the bucket has of a cluster.
type clusterContents struct {
	Cluster  string          `json:"cluster"`
	Snapshot string          `json:"snapshot"`
	Uploaded time.Time       `json:"metadata_uploaded,omitzero"`
	Topics   []topicContents `json:"topics"`
}

type topicContents struct {
	Name          string    `json:"name"`
	Partitions    int       `json:"partitions"`
	RestorePoints int       `json:"restore_points"`
	Oldest        time.Time `json:"oldest_restore_point,omitzero"`
	Newest        time.Time `json:"newest_restore_point,omitzero"`
}

func listTopics(ctx context.Context, b *offlineBucket, id string) (clusterContents, error) {
	plan, err := b.plan(ctx, restore.Options{Cluster: id})
	if err != nil {
		return clusterContents{}, err
	}
	return describeContents(plan), nil
}

func describeContents(plan *restore.Plan) clusterContents {
	s := plan.Snapshot
	c := clusterContents{Cluster: s.Cluster, Snapshot: s.Key, Uploaded: uploadTime(s.Modified),
		Topics: []topicContents{}}
	for _, t := range plan.Topics {
		if t.Name == core.TransactionsTopic {
			continue // it is never uploaded
		}
		var times []int64
		for _, key := range t.Points {
			if key.Key != "" {
				times = append(times, key.Modified)
			}
		}
		row := topicContents{Name: t.Name, Partitions: len(t.Partitions), RestorePoints: len(times)}
		if times != nil {
			row.Oldest, row.Newest = uploadTime(slices.Min(times)), uploadTime(slices.Max(times))
		}
		c.Topics = append(c.Topics, row)
	}
	return c
}

func (c clusterContents) writeText(w io.Writer) error {
	table := newTable(w)
	fmt.Fprintf(table, "Cluster %s last uploaded its metadata %s.\n\n", c.Cluster, ago(c.Uploaded))
	fmt.Fprintln(table, "TOPIC\tPARTITIONS\tRESTORE POINTS\tOLDEST\tNEWEST")
	empty := 0
	for _, t := range c.Topics {
		name := t.Name
		if target, ok := proto.ScheduledFor(name); ok {
			name = target + " (scheduled messages)"
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%s\t%s\n", name, t.Partitions, t.RestorePoints, ago(t.Oldest), ago(t.Newest))
		if t.Name != core.GroupsTopic { // its unused partitions upload nothing
			empty += t.Partitions - t.RestorePoints
		}
	}
	if empty > 0 {
		fmt.Fprintf(table, "\nA restore leaves %s empty, for lack of a restore point.\n", words.Counted(empty, "partition"))
	}
	return table.Flush()
}

func newTable(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 0, 0, 2, ' ', 0) }

// uploadTime converts a key's time, which is 0 if the bucket doesn't report one.
func uploadTime(millis int64) time.Time {
	if millis == 0 {
		return time.Time{}
	}
	return time.UnixMilli(millis).UTC()
}

func ago(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return words.Seconds(max(time.Since(t).Round(time.Second).Seconds(), 0)) + " ago"
}
