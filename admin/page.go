package admin

import (
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/bytebufferpool"

	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// kind is the type of a metric family in the text format.
type kind string

const (
	counter   kind = "counter"
	gauge     kind = "gauge"
	summary   kind = "summary"
	histogram kind = "histogram"
)

// page groups series into families, because the text format requires a family's series to be
// adjacent and they arrive source by source. With many partitions, a page is megabytes in size and
// is rebuilt every few seconds, so its buffers are pooled.
type page struct {
	families map[string]*family

	// These fields are set only when sampling for the history. They hold numeric values instead of
	// text, the groups that read each topic, how often each group coordinated by this node has lost
	// its last member, and the transaction that delays each topic's overdue restore point.
	values     map[history.Key]float64
	readers    map[progress.Reader]int64
	desertions map[string]uint64
	blockers   map[string]string
	texts      texts
	// unauthorized is set only when sampling too. See report.Status.Unauthorized.
	unauthorized map[string]report.Schedule
	// busiest is set only when sampling too. It holds each shard's busiest partitions.
	busiest map[string][]report.PartitionLoad

	failedReads []report.FailedRead // of all reactors
	// rising is set while the page gets the sums of topics and groups, whose first label is their name.
	rising *risingCounters
}

// texts interns series names across samples. They would otherwise be most of the heap allocations
// of a broker under load.
type texts struct {
	known   map[string]string
	scratch []byte
}

// of returns the interned string for b, which was built in scratch.
func (t *texts) of(b []byte) string {
	t.scratch = b[:0]
	text, ok := t.known[string(b)]
	if !ok {
		text = string(b)
		t.known[text] = text
	}
	return text
}

type family struct {
	name  string
	kind  kind
	help  string
	lines *bytebufferpool.ByteBuffer
	page  *page
}

func newPage() *page { return &page{families: make(map[string]*family)} }

// beginSample prepares a page for a history sample. The page may be reused from the last sample.
func (p *page) beginSample() {
	// Forget the names of deleted topics and groups once they make up most of the map.
	if p.texts.known == nil || len(p.texts.known) > 4*len(p.values) {
		p.texts.known = map[string]string{}
	}
	p.values = make(map[history.Key]float64, len(p.values)) // the history keeps the last one
	p.readers, p.desertions = map[progress.Reader]int64{}, map[string]uint64{}
	p.blockers, p.unauthorized, p.failedReads = map[string]string{}, map[string]report.Schedule{}, nil
	p.busiest = map[string][]report.PartitionLoad{}
}

// family returns the named family, creating it if needed.
func (p *page) family(name string, k kind, help string) *family {
	f := p.families[name]
	if f == nil {
		f = &family{name: name, kind: k, help: help, page: p}
		if p.values == nil {
			f.lines = bytebufferpool.Get()
		}
		p.families[name] = f
	}
	return f
}

// label is one label of a series.
type label struct{ name, value string }

// add writes one series of a family. suffix is empty except for the parts of a summary.
func (f *family) add(suffix string, value float64, labels ...label) {
	if f.page.values != nil {
		f.collect(suffix, value, labels)
		return
	}
	b := append(f.lines.B, f.name...)
	b = append(b, suffix...)
	if len(labels) > 0 {
		b = append(b, '{')
		for i, l := range labels {
			if i > 0 {
				b = append(b, ',')
			}
			b = append(append(b, l.name...), '=', '"')
			b = append(appendLabelValue(b, l.value), '"')
		}
		b = append(b, '}')
	}
	b = append(b, ' ')
	if whole := int64(value); float64(whole) == value { // 1400006 reads better than 1.400006e+06
		b = strconv.AppendInt(b, whole, 10)
	} else {
		b = strconv.AppendFloat(b, value, 'g', -1, 64)
	}
	f.lines.B = append(b, '\n')
}

// collect stores a series as a number. Shards are combined, except for their utilization.
func (f *family) collect(suffix string, value float64, labels []label) {
	t, values := &f.page.texts, f.page.values
	key := history.Key{Metric: t.of(append(append(t.scratch, f.name...), suffix...))}
	subject := t.scratch
	for _, l := range labels {
		switch {
		case l.name == "shard" && f.name != "pulsemq_shard_busy_seconds_total" && f.name != "pulsemq_shard_load":
		case len(subject) == 0:
			subject = append(subject, l.value...)
		default:
			subject = append(append(subject, '/'), l.value...)
		}
	}
	if key.Subject = t.of(subject); !math.IsNaN(value) {
		values[key] = report.Combine(key.Metric, values[key], value)
	}
}

// appendLabelValue escapes a value for the text format and replaces invalid UTF-8, so that no name
// can break the page.
func appendLabelValue(b []byte, value string) []byte {
	return append(b, labelEscapes.Replace(strings.ToValidUTF8(value, "\uFFFD"))...)
}

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// counter and gauge add one series.
func (p *page) counter(name, help string, value float64, labels ...label) {
	p.family(name, counter, help).add("", value, labels...)
}

func (p *page) gauge(name, help string, value float64, labels ...label) {
	p.family(name, gauge, help).add("", value, labels...)
}

// write writes the families, sorted by name.
func (p *page) write(w io.Writer) error {
	for _, name := range slices.Sorted(maps.Keys(p.families)) {
		f := p.families[name]
		if _, err := io.WriteString(w,
			"# HELP "+name+" "+f.help+"\n# TYPE "+name+" "+string(f.kind)+"\n"); err != nil {
			return err
		}
		if _, err := w.Write(f.lines.B); err != nil {
			return err
		}
	}
	return nil
}

// release returns the buffers to the pool.
func (p *page) release() {
	for _, f := range p.families {
		bytebufferpool.Put(f.lines)
	}
	p.families = nil
}
