package admin

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/VictoriaMetrics/metrics"
)

func TestAScrapeDoesNotStopTheWorld(t *testing.T) {
	pauses := func() []uint64 { return readRuntime()["/sched/pauses/total/other:seconds"].Float64Histogram().Counts }
	before := pauses()
	if err := NewMetrics(MetricsOptions{}).Write(io.Discard); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(pauses(), before) {
		t.Error("the scrape stopped the world")
	}
}

// Releases up to 0.4 exported the library's series.
func TestRuntimeSeriesMatchThoseOfTheLibrary(t *testing.T) {
	series := func(write func(io.Writer)) (names []string) {
		var page strings.Builder
		write(&page)
		for line := range strings.Lines(page.String()) {
			names = append(names, line[:strings.LastIndexByte(line, ' ')])
		}
		slices.Sort(names)
		return names
	}
	if got, want := series(writeRuntimeMetrics), series(metrics.WriteGoMetrics); !slices.Equal(got, want) {
		t.Errorf("\n got %v\nwant %v", got, want)
	}
}
