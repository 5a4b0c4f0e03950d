package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/pulsemq/pulsemq/bench/report"
)

// results is the output of pulsebench table and bench/peers. A lookup that finds nothing returns a
// zero value and records the problem in err.
type results struct {
	table report.Comparison
	peers struct {
		Versions string
		Contests []struct {
			Name      string
			Standings []standing
		}
	}
	err error
}

// standing is one broker's result in peers.json.
type standing struct {
	Key, Detail, Version string
	Rates                []float64 `json:"messages_per_second"`
	Best                 bool      // the fastest of the stream counts that were tried
}

func readResults(dir string) (*results, error) {
	r := new(results)
	for name, into := range map[string]any{"table.json": &r.table, "peers.json": &r.peers} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(text, into); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return r, nil
}

// figure looks up a figure of table.json.
func (r *results) figure(row, what string) report.Figure {
	for _, candidate := range r.table.Rows {
		if f := candidate.Figure(what); candidate.Name == row && f != nil && len(f.Values) > 0 {
			return *f
		}
	}
	r.err = errors.Join(r.err, fmt.Errorf("table.json has no figure %q in row %s", what, row))
	return report.Figure{}
}

// peer looks up a broker's best result in a contest of peers.json.
func (r *results) peer(contest, key string) standing {
	for _, c := range r.peers.Contests {
		for _, s := range c.Standings {
			if c.Name == contest && s.Key == key && s.Best {
				return s
			}
		}
	}
	r.err = errors.Join(r.err, fmt.Errorf("peers.json has no result for %s in %s", key, contest))
	return standing{}
}

func (s standing) throughput() report.Figure {
	return report.NewFigure(s.Key, report.UnitRecords, s.Rates, nil)
}
