package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/table"
	"github.com/pulsemq/pulsemq/core"
)

const (
	fetchSizeDefault   = "4GiB"
	tailSizeDefault    = "48MiB" // small enough to fit in any broker's cache
	restartSizeDefault = "20GiB"
	restartPartitions  = 2000
	// more small records than the journal of a shard holds by default
	restartJournal        = 2_000_000
	idlePartitionsDefault = 10_000
	groupMembersDefault   = 200
	groupPartsDefault     = 1_000
	groupLivesDefault     = 100_000
	scheduledDefault      = 10_000_000
	scheduledMax          = 100_000_000 // the load generator needs 8 bytes for each
	stepDurationDefault   = 60 * time.Second
	settleDefault         = 5 * time.Second

	// The saturation search uses shorter steps, starting at a rate that any modern machine
	// sustains.
	scoutDefault     = 6 * time.Second
	tableFromDefault = 50_000
)

// tableFlags selects the rows to measure and the size of their workloads.
type tableFlags struct {
	table.Table
	rows        []string
	fetchSize   string
	tailSize    string
	restartSize string
	fileSize    string
	check       bool
}

func newTable(s *session) *cobra.Command {
	return newTableOf(s, &tableFlags{Table: table.Table{Bench: newBench(s),
		Sweeper: table.Sweeper{Scout: scoutDefault}}})
}

func newTableOf(s *session, t *tableFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "table",
		Short: "Run the standard benchmark workloads and write a report",
		Long: `Runs a fixed set of workloads, called rows, and reports the median of --runs. Each row starts
its own broker in --dir and verifies every record. Where possible, a row also measures a
baseline, such as the raw disk or a no-op server.

With --out, it writes table.md, table.json, shares.svg, open-loop.svg and open-loop.json. The
files are updated after each row and contain no local paths or addresses. The flags shared
with sweep control the open-loop row.

If a row fails, the exit code is 1. With --check, it is also 1 if a figure misses its
regression threshold.

Rows: ` + strings.Join(table.RowNames(), ", ") + `.`,
		Example: `  pulsebench table --out results
  pulsebench table --rows batch-sync,single-sync --runs 3 --duration 4s
  pulsebench table --rows restart --restart-size 2GiB --runs 1`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			rows, err := t.validate()
			if err != nil {
				return err
			}
			t.Command = t.command(cmd)
			page, err := t.Run(cmd.Context(), rows)
			if page == nil {
				return err
			}
			if t.check {
				err = errors.Join(err, page.MissedThresholds())
			}
			return errors.Join(page.WriteTable(s.out), err)
		},
	}
	addBench(cmd, &t.Bench)
	flags := cmd.Flags()
	flags.StringSliceVar(&t.rows, "rows", nil,
		"comma-separated `names` of the rows to run (default: all)")
	flags.BoolVar(&t.check, "check", false, "fail if a figure misses its regression threshold")
	flags.StringVar(&t.Out, "out", "",
		"`directory` for the report files; created if missing")
	flags.StringVar(&t.fetchSize, "fetch-size", fetchSizeDefault,
		"log `size` for the rows fetch-cold, fetch-sdk, mixed-cold, group, objects, tiered-upload and tiered-replay; mixed-compaction, cluster-rebuild, tiered-distant, tiered-replica and tiered-restore use 1/4 of this size, and queue uses 1/16")
	flags.StringVar(&t.tailSize, "tail-size", tailSizeDefault,
		"`size` that the fetch-tail row rereads; must fit in the broker's tail cache")
	flags.StringVar(&t.restartSize, "restart-size", restartSizeDefault,
		"data `size` for the restart row")
	flags.IntVar(&t.RestartPartitions, "restart-partitions", restartPartitions,
		"partitions for the restart row")
	flags.Int64Var(&t.RestartJournal, "restart-journal", restartJournal,
		"for the restart row, the number of unbatched records sent to fill the journal just before the broker is killed")
	flags.IntVar(&t.IdlePartitions, "idle-partitions", idlePartitionsDefault,
		"partitions for the idle-partitions, cluster-idle and group-scrape rows")
	flags.IntVar(&t.GroupMembers, "group-members", groupMembersDefault,
		"members for the group-change row")
	flags.IntVar(&t.GroupPartitions, "group-partitions", groupPartsDefault,
		"partitions for the group-change row")
	flags.IntVar(&t.GroupLives, "group-lives", groupLivesDefault,
		"groups for the group-lives and group-expiry rows")
	flags.IntVar(&t.ScheduledMessages, "scheduled-messages", scheduledDefault,
		"messages for the scheduled-backlog row")
	flags.StringVar(&t.fileSize, "file-size", fileSizeDefault,
		"`size` of the test file for disk baselines")
	addSweeper(cmd, &t.Sweeper)
	from := flags.Lookup("from") // redeclaring it would be a bug
	t.Sweeper.From, from.DefValue = tableFromDefault, fmt.Sprint(tableFromDefault)
	flags.DurationVar(&t.Settle, "settle", settleDefault,
		"how long the idle rows observe the broker")
	_ = cmd.RegisterFlagCompletionFunc("rows",
		cobra.FixedCompletions(table.RowNames(), cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func (t *tableFlags) validate() ([]table.Row, error) {
	var errs []error
	fault := func(err error) {
		if err != nil {
			errs = append(errs, err)
		}
	}
	fault(validateBench(&t.Bench))
	rows, err := table.Rows(t.rows)
	fault(err)
	for _, size := range []struct {
		flag, text string
		least      int64
		to         *int64
	}{
		{"fetch-size", t.fetchSize, 1 << 20, &t.FetchBytes},
		{"tail-size", t.tailSize, 1 << 20, &t.TailBytes},
		{"restart-size", t.restartSize, 1 << 20, &t.RestartBytes},
		{"file-size", t.fileSize, fileBytesMin, &t.FileBytes},
	} {
		n, err := core.ParseSize(size.text)
		if err != nil || int64(n) < size.least {
			fault(usagef("--%s %s: must be a size of at least %v", size.flag, size.text,
				core.Size(size.least)))
		}
		*size.to = int64(n)
	}
	if t.IdlePartitions < 1 || t.RestartPartitions < 1 || t.RestartJournal < 2 {
		fault(usagef("--idle-partitions %d and --restart-partitions %d must be at least 1, and --restart-journal %d at least 2",
			t.IdlePartitions, t.RestartPartitions, t.RestartJournal))
	}
	if t.GroupMembers < 2 || t.GroupPartitions < 2 || t.GroupLives < 1 {
		fault(usagef("--group-members %d and --group-partitions %d must be at least 2, and --group-lives %d at least 1",
			t.GroupMembers, t.GroupPartitions, t.GroupLives))
	}
	if t.ScheduledMessages < 1 || t.ScheduledMessages > scheduledMax {
		fault(usagef("--scheduled-messages %d: must be 1 to %d", t.ScheduledMessages, scheduledMax))
	}
	fault(validateSweeper(&t.Sweeper))
	if t.Settle <= 0 {
		fault(usagef("--settle %v: must be positive", t.Settle))
	}
	if len(errs) > 0 {
		return nil, usageError{errors.Join(errs...)}
	}
	if err := findProgram(&t.Bench); err != nil {
		return nil, err
	}
	if t.Out != "" {
		return rows, os.MkdirAll(t.Out, 0o777)
	}
	return rows, nil
}

// command returns the command that reproduces the table, without this machine's directories and
// addresses. It is make bench, unless an option has no make variable.
func (t *tableFlags) command(cmd *cobra.Command) string {
	arguments, plain := []string{"bin/pulsebench", "table"}, true
	makes := []string{"make", "bench"}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch f.Name {
		case "check", "dir", "out", "program", "brokers", "admin":
			return
		case "runs":
			makes = append(makes, "RUNS="+f.Value.String())
		case "rows":
			makes = append(makes, "ROWS="+strings.Join(t.rows, ","))
		default:
			plain = false
		}
		if f.Name == "rows" {
			arguments = append(arguments, "--rows="+strings.Join(t.rows, ","))
			return
		}
		if f.Name == "set" {
			arguments = append(arguments, t.BrokerArguments()...)
			return
		}
		arguments = append(arguments, "--"+f.Name+"="+f.Value.String())
	})
	if plain {
		return report.CommandLine(makes)
	}
	return report.CommandLine(arguments)
}
