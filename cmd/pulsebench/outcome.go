package main

import (
	"context"
	"errors"
	"io"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/workload"
)

// finish writes the result to every requested output and checks whether the run passed.
func (w *runFlags) finish(s *session, result *report.Result,
	latency *hdrhistogram.Histogram) error {
	table := s.out
	if w.jsonFile == "-" {
		table = s.err
		if err := result.WriteJSON(s.out); err != nil {
			return err
		}
	} else if w.jsonFile != "" {
		if err := report.WriteFile(w.jsonFile, result.WriteJSON); err != nil {
			return err
		}
	}
	if w.hdrFile != "" {
		if err := report.WriteFile(w.hdrFile,
			func(out io.Writer) error { return report.WriteHDR(out, latency) }); err != nil {
			return err
		}
	}
	if err := result.WriteTable(table); err != nil {
		return err
	}
	return workload.Judge(result)
}

// run performs one run and reports its result.
func (w *runFlags) run(ctx context.Context, s *session,
	measure func(*workload.Run, context.Context) (*report.Result, *hdrhistogram.Histogram,
		error)) error {
	r, err := w.Open(ctx, s.err)
	if err != nil {
		return err
	}
	result, latency, err := measure(r, ctx)
	if result == nil {
		return err
	}
	return errors.Join(err, w.finish(s, result, latency))
}
