package admin

import (
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/valyala/bytebufferpool"

	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/shard/group"
)

// kind is the type of a metric family in the text format.
type kind string

const (
	counter   kind = "counter"
	gauge     kind = "gauge"
	summary   kind = "summary"
	histogram kind = "histogram"
)

// page gathers series into families: the text format wants all series of a
// family together, while they come from one source after the other. With many
// partitions a page has megabytes and is made anew every few seconds, which is
// why its buffers are pooled.
type page struct {
	families map[string]*family

	// A page for the history has numbers in place of text, who reads which topic, and how often
	// the groups that this node coordinates have lost their last member; nil else.
	values     map[history.Key]float64
	readers    map[group.Reader]int64
	desertions map[string]uint64
	texts      texts
}

// texts keeps the names of series from one sample to the next: a broker under load puts little else
// on its heap.
type texts struct {
	known   map[string]string
	scratch []byte
}

// of is a string of the bytes, which came from scratch.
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

// beginSample readies a page for the history, which may have had the sample before.
func (p *page) beginSample() {
	// Names of topics and groups that are gone are forgotten when they are the greater part.
	if p.texts.known == nil || len(p.texts.known) > 4*len(p.values) {
		p.texts.known = map[string]string{}
	}
	p.values = make(map[history.Key]float64, len(p.values)) // the history keeps the last one
	p.readers, p.desertions = map[group.Reader]int64{}, map[string]uint64{}
}

// family finds or makes a family.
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

// add writes one series of a family; suffix is empty but for parts of a summary.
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

// collect keeps a series as a number. Shards are combined, but for how busy each is.
func (f *family) collect(suffix string, value float64, labels []label) {
	t, values := &f.page.texts, f.page.values
	key := history.Key{Metric: t.of(append(append(t.scratch, f.name...), suffix...))}
	subject := t.scratch
	for _, l := range labels {
		switch {
		case l.name == "shard" && f.name != "pulsemq_shard_busy_seconds_total":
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

// appendLabelValue escapes what the text format escapes and replaces what is not
// UTF-8, so that no name can break the page.
func appendLabelValue(b []byte, value string) []byte {
	for _, r := range strings.ToValidUTF8(value, "\uFFFD") {
		switch r {
		case '\\':
			b = append(b, `\\`...)
		case '"':
			b = append(b, `\"`...)
		case '\n':
			b = append(b, `\n`...)
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return b
}

// counter and gauge add one series.
func (p *page) counter(name, help string, value float64, labels ...label) {
	p.family(name, counter, help).add("", value, labels...)
}

func (p *page) gauge(name, help string, value float64, labels ...label) {
	p.family(name, gauge, help).add("", value, labels...)
}

// write puts the families out in the order of their names.
func (p *page) write(w io.Writer) error {
	names := make([]string, 0, len(p.families))
	for name := range p.families {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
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

// release gives the buffers back.
func (p *page) release() {
	for _, f := range p.families {
		bytebufferpool.Put(f.lines)
	}
	p.families = nil
}
