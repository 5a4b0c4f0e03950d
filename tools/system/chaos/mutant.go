package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/pulsemq/pulsemq/tools/repo/overlay"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// mutantRounds bounds how many rounds may pass before the loss shows.
const mutantRounds = 10

// mutant is a broker that forgets to make something durable: a text of the source is taken out. What
// loses power under it has to find acknowledged records lost, or the tests that never do prove
// nothing.
type mutant struct {
	name   string
	strict bool // on a disk where only the sync of a directory makes names durable
	edits  []overlay.Edit
}

var mutants = []mutant{
	{name: "no fdatasync", edits: []overlay.Edit{
		{Find: "entry.PrepOperation(iouring.IORING_OP_FSYNC, int32(s.file.SyncFD(op)), 0, 0, 0)\n\t\tentry.SetOpFlags(iouring.IORING_FSYNC_DATASYNC)",
			Put: "entry.PrepOperation(iouring.IORING_OP_NOP, fd, 0, 0, 0)"},
		{Find: "err = file.sync(op)", Put: "err = nil"},
	}},
	{name: "no fdatasync of segments", edits: []overlay.Edit{
		{Find: "true, 0\n\t\tw.add(core.DiskOp{Kind: core.DiskSync, File: g.file})",
			Put: "true, 0"},
	}},
	{name: "no sync of a new segment's folder", strict: true, edits: []overlay.Edit{
		{Find: "w.add(core.DiskOp{Kind: core.DiskSyncDir, Path: g.dir()})", Put: ""},
	}},
	{name: "no sync of any folder", strict: true, edits: []overlay.Edit{
		{Find: "err := f.resolver.syncDir(path)", Put: "err := error(nil)"},
	}},
}

var mutantScenario = scenario{name: "bite",
	what: "the loss of power finds what a broker loses that does not sync", lack: lackMutant,
	run: runMutant}

// lackMutant says why such brokers cannot be built and tried here.
func lackMutant(s *env) error {
	if err := lackSource(s); err != nil {
		return err
	}
	return lackForgetful(s)
}

func runMutant(ctx context.Context, s *env) error {
	root, err := overlay.Root(ctx)
	if err != nil {
		return err
	}
	var failed []error
	for _, b := range mutants {
		if err := b.run(ctx, s, root); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", b.name, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(failed...)
}

// lost matches what an audit says of records that were acknowledged and are gone, what a client is
// told of topics that were created and are gone, and what a broker says at its start that finds its
// data corrupt.
var lost = regexp.MustCompile(`acknowledged there was|is missing|are missing|and the log ends at|is gone|is not there|CORRUPT_RECORD|UNKNOWN_TOPIC|PARTITION_UNAVAILABLE|OFFSET_OUT_OF_RANGE|did not start`)

// run requires that the loss of power is noticed, and that it is the missing sync which it
// notices: the broker as it is loses nothing on the same disk with the same seed, in as many
// rounds.
func (b *mutant) run(ctx context.Context, s *env, root string) error {
	dir := filepath.Join(s.dir, strings.ReplaceAll(b.name, " ", "-"))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	program, err := buildEdited(ctx, root, dir, b.edits)
	if err != nil {
		return err
	}
	mutated := b.plan(s, program, dir, mutantRounds)
	if err = mutated.run(ctx); err == nil {
		return fmt.Errorf("it lost nothing in %d rounds", mutantRounds)
	}
	failure, _, _ := strings.Cut(err.Error(), "; its log ") // whose lines may say anything
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case !lost.MatchString(failure):
		return fmt.Errorf("it failed, and not for what it lost: %w", err)
	}
	first, more, _ := strings.Cut(failure, "\n")
	if !lost.MatchString(first) {
		first += "; " + strings.TrimSpace(lost.FindString(more))
	}
	whole := b.plan(s, s.program, dir+"-whole", mutated.began)
	if err := whole.run(ctx); err != nil {
		return fmt.Errorf("the broker as it is failed as well, so that this proves nothing: %w\nwithout the sync: %s",
			err, first)
	}
	s.say("%s, seed %d: %s; the broker as it is lost nothing in %d rounds", b.name, s.seed, first,
		mutated.began)
	return nil
}

func (b *mutant) plan(s *env, program, dir string, rounds int) *plan {
	return &plan{program: program, dir: dir, forgetful: s.forgetful, strict: b.strict,
		faults: []string{"power"}, rounds: rounds, seed: s.seed, say: s.say}
}

// buildEdited builds a broker of the source with some edits.
func buildEdited(ctx context.Context, root, dir string, edits []overlay.Edit) (program string,
	err error) {
	laid, err := overlay.Write(root, dir, edits)
	if err != nil {
		return "", err
	}
	program = filepath.Join(dir, "pulsemq")
	command := exec.CommandContext(ctx, "go", "build", process.QuickBuild, "-overlay", laid,
		"-o", program, "./cmd/pulsemq")
	command.Dir = root
	if out, err := command.CombinedOutput(); err != nil {
		return "", errors.Join(fmt.Errorf("go build: %w", err), errors.New(string(out)))
	}
	return program, nil
}
