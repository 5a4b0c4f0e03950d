package process

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// ErrNoSeries means that a metrics page doesn't have a series. Those of a topic or a group appear
// up to a second after it was created.
var ErrNoSeries = errors.New("the metrics page has no such series")

// Metrics holds a page's values by series, such as `pulsemq_partitions` or `name{shard="0"}`.
type Metrics map[string]float64

const labelPattern = `\w+="(?:[^"\\\n]|\\.)*"`

var sampleLine = regexp.MustCompile(`^([a-zA-Z_:][\w:]*(?:\{` + labelPattern + `(?:, ?` + labelPattern + `)*\})?) (\S+)\n$`)

// ParseMetrics parses a page in the Prometheus text format. It rejects invalid lines and duplicates.
func ParseMetrics(page string) (Metrics, error) {
	m := Metrics{}
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		match := sampleLine.FindStringSubmatch(line)
		if match == nil {
			return nil, fmt.Errorf("the metrics page has the invalid line %q", line)
		}
		value, err := strconv.ParseFloat(match[2], 64)
		if _, duplicate := m[match[1]]; duplicate || err != nil {
			return nil, fmt.Errorf("the metrics page has a duplicate or an invalid value: %q", line)
		}
		m[match[1]] = value
	}
	return m, nil
}

// Sum adds up a metric's series. If labels are given, such as operation="get", it adds only the series
// that have all of them. If there is none, it returns ErrNoSeries and not a misleading 0.
func (m Metrics) Sum(name string, labels ...string) (sum float64, err error) {
	err = fmt.Errorf("%w: %s%s", ErrNoSeries, name, labels)
	for series, value := range m {
		if (series == name || strings.HasPrefix(series, name+"{")) &&
			!slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(series, label) }) {
			sum, err = sum+value, nil
		}
	}
	return sum, err
}

// follows returns an error if a page lacks a shard, or if a shard's counter is lower than on an
// earlier page of the same process.
func (m Metrics) follows(earlier Metrics) error {
	if _, err := m.Sum("pulsemq_shard_busy_seconds_total", `shard="0"`); err != nil {
		return err
	}
	for series, before := range earlier {
		if now, ok := m[series]; strings.Contains(series, `_total{shard="`) && (!ok || now < before) {
			return fmt.Errorf("the counter %s was %v, and is now %v or missing", series, before, now)
		}
	}
	return nil
}

// Metrics scrapes a broker that serves, and checks that the page is valid, complete and possible.
func (p *Process) Metrics() (Metrics, error) {
	p.scraping.Lock()
	defer p.scraping.Unlock()
	r, err := Request(context.Background(), "http://"+p.Admin, "GET /metrics", nil)
	if err != nil || r.Code != 200 {
		return nil, fmt.Errorf("GET /metrics: %.200s (error: %v)", r, err)
	}
	m, err := ParseMetrics(r.Output)
	if err != nil {
		return nil, err
	}
	if err := m.follows(p.counters); err != nil {
		return nil, fmt.Errorf("GET /metrics: %v", err) // not wrapped, so that nobody can tolerate it
	}
	p.counters = m
	return m, nil
}

// Metric scrapes the broker and returns one metric; see Metrics.Sum.
func (p *Process) Metric(name string, labels ...string) (float64, error) {
	m, err := p.Metrics()
	if err != nil {
		return 0, err
	}
	return m.Sum(name, labels...)
}
