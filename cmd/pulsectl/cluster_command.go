package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// clusterCommandHelp is help text for commands that move data.
const clusterCommandHelp = `By default, this command only shows what would move. With --execute, it starts the change
and shows progress until it is done. If you interrupt the command, the change continues in
the background.`

// progressLineEvery is how often progress is printed when the line cannot be updated in place.
const progressLineEvery = 5 * time.Second

// failureConfirmTime is how long a command must look failed before that is reported. Nodes apply a
// change at different times, and after a pause, a healthy node can briefly appear to be down.
const failureConfirmTime = 5 * time.Second

// clusterCommand is a change that the cluster applies asynchronously, with a check for completion.
type clusterCommand struct {
	change pulsemq.ClusterChange
	// concerns reports whether a move belongs to this order. If it is nil, all moves do.
	concerns func(pulsemq.Move) bool
	// outcome is called once no moves remain. It describes the result, or returns "" if not done.
	outcome func(*operate.ClusterState) (string, error)
	// warning describes any cost of the moves other than copying. It may be nil.
	warning func(context.Context, *pulsemq.Admin, []operate.PlannedMove) string
	// whyNoMoves explains an empty plan. It may be nil.
	whyNoMoves func(*operate.ClusterState) string
	// setting describes the value that the change sets, if any.
	setting string

	dryRun, noWait bool
}

// ordering makes cmd submit the order built from its arguments.
func (s *session) ordering(cmd *cobra.Command,
	command func(args []string) (*clusterCommand, error)) *cobra.Command {
	var doing change
	noWait := cmd.Flags().Bool("no-wait", false, "return as soon as the cluster accepts the change")
	cmd.Long += "\n\n" + clusterCommandHelp
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		o, err := command(args)
		if err != nil {
			return err
		}
		o.dryRun, o.noWait = doing.dryRun, *noWait
		return s.admin(cmd.Context(), func(_ context.Context, a *pulsemq.Admin) error {
			result, err := s.give(cmd.Context(), a, o)
			if err != nil {
				return err
			}
			if s.output == outputJSON {
				return printJSON(s, result)
			}
			if o.dryRun {
				result.Result += "; add --execute to apply"
			}
			_, err = fmt.Fprintln(s.out, result.Result)
			return err
		})
	}
	doing.flags(cmd)
	return cmd
}

// clusterCommandResult is a command in JSON output.
type clusterCommandResult struct {
	Executed bool                  `json:"executed"`
	Done     bool                  `json:"done"`
	Result   string                `json:"result"`
	Warning  string                `json:"warning,omitempty"`
	Bytes    uint64                `json:"bytes"` // to be copied
	Moves    []operate.PlannedMove `json:"moves"`
	Blocked  []operate.BlockedMove `json:"blocked,omitempty"`
	Reason   string                `json:"reason,omitempty"` // why there are no moves
}

// give submits a command, shows the moves unless the output is JSON, and waits for the outcome.
func (s *session) give(ctx context.Context, a *pulsemq.Admin, o *clusterCommand) (*clusterCommandResult,
	error) {
	s.outage.mute()
	c, err := s.lookAtCluster(ctx, a)
	if err != nil {
		return nil, err
	}
	within, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	if err = c.Change(within, a, o.change, !o.dryRun); err != nil {
		return nil, err
	}
	r := &clusterCommandResult{Executed: !o.dryRun, Blocked: c.BlockedMoves()}
	if r.Moves, r.Bytes = c.MovesLeft(o.concerns); o.warning != nil {
		r.Warning = o.warning(within, a, r.Moves)
	}
	if len(r.Moves) == 0 && o.whyNoMoves != nil {
		r.Reason = o.whyNoMoves(c)
	}
	if s.output != outputJSON {
		err = s.printMoves(r)
		if o.setting != "" && o.dryRun {
			fmt.Fprintln(s.out, "would set", o.setting)
		} else if o.setting != "" {
			fmt.Fprintln(s.out, o.setting)
		}
	}
	switch {
	case err != nil:
	case o.dryRun:
		r.Result = "nothing was changed"
	case o.noWait:
		r.Result = "the change has started; follow it with pulsectl cluster partitions --moving"
	default:
		r.Result, err = s.await(ctx, a, o)
		if r.Done = true; err == nil {
			s.warnLeftBehind(ctx, a, r.Moves)
		}
	}
	return r, err
}

func (s *session) printMoves(r *clusterCommandResult) error {
	var rows [][]string
	for _, m := range r.Moves {
		what := fmt.Sprintf("replicas %s -> %s", nodeList(m.Replicas...),
			nodeList(m.NextReplicas...))
		if m.NextLeader != 0 {
			what = fmt.Sprintf("leader %d -> %d", m.Leader, m.NextLeader)
		}
		rows = append(rows, []string{m.Topic, strconv.Itoa(int(m.Partition)), what,
			strconv.FormatUint(m.Bytes, 10)})
	}
	if len(rows) > 0 {
		if err := s.table([]string{"TOPIC", "PARTITION", "MOVE", "BYTES"}, rows); err != nil {
			return err
		}
	}
	for _, b := range r.Blocked {
		fmt.Fprintln(s.out, b)
	}
	if r.Reason != "" {
		fmt.Fprintln(s.out, r.Reason)
	}
	_, err := fmt.Fprintln(s.out, cmp.Or(r.Warning, movesLeft(len(rows), r.Bytes, 0, 0)))
	return err
}

// await polls the cluster until a command completes, even across failovers.
func (s *session) await(ctx context.Context, a *pulsemq.Admin, o *clusterCommand) (string, error) {
	defer s.err.hide()
	began, reported, most := time.Now(), time.Now(), uint64(0)
	failures := 0 // consecutive
	stall := stalledMoves{checkedAt: began}
	for pause(ctx, lookEvery) {
		c, err := s.lookAtCluster(ctx, a)
		text := "waiting for the cluster to elect a controller"
		switch {
		case err != nil && !passing(err) && ctx.Err() == nil:
			return "", err
		case err == nil && c.Controller != 0:
			moves, bytes := c.MovesLeft(o.concerns)
			var result string
			if len(moves) == 0 {
				result, err = o.outcome(c)
			}
			if failures++; err == nil {
				failures = 0
			}
			if result != "" || failures > int(failureConfirmTime/lookEvery) {
				return result, err
			}
			most = max(most, bytes)
			text = movesLeft(len(moves), bytes, most-bytes, time.Since(began))
			if len(moves) == 0 && len(c.Blocked) > 0 {
				text = "waiting for room, because " + c.BlockedMoves()[0].String()
			}
			if info := c.Info(); info.Up < info.Nodes {
				text += fmt.Sprintf(" (%s down)", counted(info.Nodes-info.Up, "node"))
			}
			text += stall.reason(time.Now(), bytes, func() []alert.Finding { return firingAlerts(ctx, a) })
		}
		if s.err.terminal {
			s.err.show(text)
		} else if time.Since(reported) >= progressLineEvery {
			reported = time.Now()
			fmt.Fprintln(s.err, text)
		}
	}
	return "", fmt.Errorf("%w; the change continues in the background", ctx.Err())
}

// firingAlerts returns the cluster's alerts, or none if it can't get them. They only add a reason to a message.
func firingAlerts(ctx context.Context, a *pulsemq.Admin) []alert.Finding {
	ctx, cancel := context.WithTimeout(ctx, progressLineEvery)
	defer cancel()
	overview, _ := operate.GetOverview(ctx, a)
	return overview.Findings
}

// stalledMoves explains why the bytes that are left to copy don't change.
type stalledMoves struct {
	checkedAt time.Time
	bytes     uint64
	text      string
}

// reason returns the end of a progress line. It asks for the alerts only while the bytes stay the same.
func (m *stalledMoves) reason(now time.Time, bytes uint64, alerts func() []alert.Finding) string {
	switch {
	case bytes != m.bytes:
		*m = stalledMoves{checkedAt: now, bytes: bytes}
	case now.Sub(m.checkedAt) >= progressLineEvery:
		m.checkedAt, m.text = now, ""
		for _, f := range alerts() {
			if slices.Contains(moveAlerts, f.Alert) {
				m.text = fmt.Sprintf("; possible cause: %s (see pulsectl health)", printable(f.Summary))
				break
			}
		}
	}
	return m.text
}

// moveAlerts are the alerts whose cause can hold up a move.
var moveAlerts = []string{"DiskUnreadable", "DiskStalled", "DiskFull", "Damage", "RemoteObjectsMissing", "ShardStalled", "ReplicationStalled"}

// movesLeft describes progress, estimating the remaining time from the rate so far.
func movesLeft(moves int, bytes, copied uint64, took time.Duration) string {
	size := fmt.Sprintf("%.1f MB", float64(bytes)/1e6)
	if bytes > 0 && bytes < 1e5 {
		size = "less than 0.1 MB"
	}
	text := fmt.Sprintf("%s, %s to copy", counted(moves, "move"), size)
	if copied == 0 || bytes == 0 {
		return text
	}
	rate := float64(copied) / took.Seconds()
	return fmt.Sprintf("%s at %.1f MB/s, about %v left", text, rate/1e6,
		time.Duration(min(float64(bytes)/rate, 1e9))*time.Second)
}
