package main

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// lookEvery is the polling interval when watching a cluster.
const lookEvery = 250 * time.Millisecond

func newClusterHealth(s *session) *cobra.Command {
	var watch, untilHealthy bool
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check that all nodes are up and all replicas are in sync",
		Long: `Exits with 0 if all nodes are up, all partitions have a leader and all replicas are in
sync. Otherwise it exits with 3, even if no node is reachable. During a rolling restart,
use --exit-when-healthy to wait before you restart the next node.`,
		Example: `  pulsectl cluster health
  pulsectl cluster health --watch -o json
  pulsectl cluster health --exit-when-healthy`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.watchHealth(cmd.Context(), func(healthy bool) bool {
				return untilHealthy && healthy || !untilHealthy && !watch
			})
		},
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "keep running and print each change")
	cmd.Flags().BoolVar(&untilHealthy, "exit-when-healthy", false, "wait until the cluster is healthy, then exit")
	return cmd
}

// watchHealth prints the health status whenever it changes, until it is acceptable.
func (s *session) watchHealth(ctx context.Context, enough func(healthy bool) bool) error {
	var client *pulsemq.Client
	defer func() {
		if client != nil {
			client.Close()
		}
	}()
	look := func() (c *operate.ClusterState, err error) {
		if client == nil {
			if client, err = s.connect(ctx); err != nil {
				return nil, err
			}
			s.outage.mute()
		}
		return s.lookAtCluster(ctx, client.Admin())
	}
	var last operate.ClusterHealth
	var disks hungDisks
	for over := false; !over; over = enough(last.Healthy) || !pause(ctx, lookEvery) {
		h := last
		switch c, err := look(); {
		case ctx.Err() != nil:
		case err == nil:
			h = c.Health()
			disks.explain(&h, time.Now(), func() []alert.Finding { return firingAlerts(ctx, client.Admin()) })
		case passing(err):
			h = operate.ClusterHealth{Problems: []string{"no node is reachable at " + s.brokers +
				"; if a node is waiting for its peers, only its admin port is open (check /readyz on that port to see why)"}}
		default:
			return err
		}
		if !reflect.DeepEqual(h, last) {
			if err := s.printHealth(&h); err != nil {
				return err
			}
		}
		last = h
	}
	if !last.Healthy {
		return errFindings
	}
	return nil
}

// hungDisks explains why replicas lag although all nodes are up.
type hungDisks struct {
	checkedAt time.Time
	problems  []string
}

// explain adds the hung disks to the problems. It reuses recent alerts, because they are expensive to collect.
func (d *hungDisks) explain(h *operate.ClusterHealth, now time.Time, alerts func() []alert.Finding) {
	if h.Up < h.Nodes || h.UnderReplicated+h.Unavailable == 0 {
		return
	}
	if now.Sub(d.checkedAt) >= progressLineEvery {
		*d = hungDisks{checkedAt: now}
		for _, f := range alerts() {
			if f.Alert == "DiskStalled" {
				d.problems = append(d.problems,
					fmt.Sprintf("the disk of node %s is not completing reads or writes (see pulsectl health)", printable(f.Subject)))
			}
		}
	}
	h.Problems = append(h.Problems, d.problems...)
}

func (s *session) printHealth(h *operate.ClusterHealth) error {
	if s.output == outputJSON {
		return printJSON(s, h)
	}
	var lines []string
	if h.Nodes > 0 {
		lines = append(lines, fmt.Sprintf("%d of %s up, %d of %s available", h.Up,
			counted(h.Nodes, "node"), h.Partitions-h.Unavailable,
			counted(h.Partitions, "partition")))
	}
	_, err := fmt.Fprintln(s.out, strings.Join(append(lines, h.Problems...), "\n"))
	return err
}

// passing reports whether an error is transient, so that the next poll may succeed.
func passing(err error) bool {
	return pulsemq.Retriable(err) || errors.Is(err, context.DeadlineExceeded)
}

// pause sleeps, and returns false if ctx is done first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
