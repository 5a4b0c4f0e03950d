package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/repo/overlay"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// nextRelease is this source with one more feature level, which brings nothing.
var nextRelease = []overlay.Edit{
	{Find: "levelNext\n)", Put: "levelComing\nlevelNext\n)"},
	{Find: "struct{ brings, since string }{",
		Put: `struct{ brings, since string }{levelComing: {"nothing", "the next release"},`},
}

const nextLevel = uint16(core.LevelNewest) + 1

// lackSource says why no other broker can be built here.
func lackSource(*env) error {
	if _, err := overlay.Root(context.Background()); err != nil {
		return fmt.Errorf("building another broker needs the go command and the source: %w", err)
	}
	return nil
}

func runClusterUpgrade(ctx context.Context, s *env) error {
	root, err := overlay.Root(ctx)
	if err != nil {
		return err
	}
	next, err := buildEdited(ctx, root, s.dir, nextRelease)
	if err != nil {
		return err
	}
	upgrade := func(r *clusterRun, ctx context.Context, n *process.Node) error {
		return r.upgrade(ctx, n, next)
	}
	return (&clusterRun{env: s}).run(ctx, []nodeFault{{name: "upgrade", begin: upgrade}})
}

// upgrade takes all nodes to the next release and one back, which is possible until the level is
// finalized and keeps it from being so.
func (r *clusterRun) upgrade(ctx context.Context, last *process.Node, next string) error {
	for _, n := range r.Nodes {
		if err := r.restart(ctx, n, next); err != nil {
			return err
		}
	}
	if err := r.restart(ctx, last, r.program); err != nil {
		return fmt.Errorf("the way back: %w", err)
	}
	if _, err := r.admin().AlterCluster(ctx, pulsemq.FinalizeLevel(nextLevel)); err == nil {
		return errors.New("a level was finalized that a node cannot read")
	}
	if err := errors.Join(r.restart(ctx, last, next),
		r.sendCommand(ctx, pulsemq.FinalizeLevel(nextLevel)), last.Terminate()); err != nil {
		return err
	}
	last.Program = r.program
	if err := r.Start(last); err == nil || !strings.Contains(err.Error(), "start a newer") {
		return fmt.Errorf("the older release has to refuse a finalized level: %v", err)
	}
	last.Program = next
	return r.Start(last)
}
