package admin

import (
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sort"
	"strconv"
	"time"
)

// This file writes the go_* metrics. The metrics library would get them from runtime.ReadMemStats,
// which stops every thread of the process.

const (
	heapUsed     = "/memory/classes/heap/objects:bytes"
	heapUnused   = "/memory/classes/heap/unused:bytes"
	heapFree     = "/memory/classes/heap/free:bytes"
	heapReleased = "/memory/classes/heap/released:bytes"
	stacksUsed   = "/memory/classes/heap/stacks:bytes"
	cachesUsed   = "/memory/classes/metadata/mcache/inuse:bytes"
	spansUsed    = "/memory/classes/metadata/mspan/inuse:bytes"
	tinyObjects  = "/gc/heap/tiny/allocs:objects"
	gcTime       = "/cpu/classes/gc/total:cpu-seconds"
)

// runtimeSums lists the series that are sums of the runtime's own metrics.
var runtimeSums = []struct {
	name  string
	terms []string
}{
	{"go_mutex_wait_seconds_total", []string{"/sync/mutex/wait/total:seconds"}},
	{"go_gc_mark_assist_cpu_seconds_total", []string{"/cpu/classes/gc/mark/assist:cpu-seconds"}},
	{"go_gc_cpu_seconds_total", []string{gcTime}},
	{"go_scavenge_cpu_seconds_total", []string{"/cpu/classes/scavenge/total:cpu-seconds"}},
	{"go_memlimit_bytes", []string{"/gc/gomemlimit:bytes"}},
	{"go_cgo_calls_count", []string{"/cgo/go-to-c-calls:calls"}},
	{"go_gc_forced_count", []string{"/gc/cycles/forced:gc-cycles"}},
	{"go_gomaxprocs", []string{"/sched/gomaxprocs:threads"}},
	{"go_threads", []string{"/sched/threads/total:threads"}},
	{"go_memstats_alloc_bytes", []string{heapUsed}},
	{"go_memstats_alloc_bytes_total", []string{"/gc/heap/allocs:bytes"}},
	{"go_memstats_buck_hash_sys_bytes", []string{"/memory/classes/profiling/buckets:bytes"}},
	{"go_memstats_frees_total", []string{"/gc/heap/frees:objects", tinyObjects}},
	{"go_memstats_gc_sys_bytes", []string{"/memory/classes/metadata/other:bytes"}},
	{"go_memstats_heap_alloc_bytes", []string{heapUsed}},
	{"go_memstats_heap_idle_bytes", []string{heapFree, heapReleased}},
	{"go_memstats_heap_inuse_bytes", []string{heapUsed, heapUnused}},
	{"go_memstats_heap_objects", []string{"/gc/heap/objects:objects"}},
	{"go_memstats_heap_released_bytes", []string{heapReleased}},
	{"go_memstats_heap_sys_bytes", []string{heapUsed, heapUnused, heapFree, heapReleased}},
	{"go_memstats_lookups_total", []string{}},
	{"go_memstats_mallocs_total", []string{heapObjectsSample, tinyObjects}},
	{"go_memstats_mcache_inuse_bytes", []string{cachesUsed}},
	{"go_memstats_mcache_sys_bytes", []string{cachesUsed, "/memory/classes/metadata/mcache/free:bytes"}},
	{"go_memstats_mspan_inuse_bytes", []string{spansUsed}},
	{"go_memstats_mspan_sys_bytes", []string{spansUsed, "/memory/classes/metadata/mspan/free:bytes"}},
	{"go_memstats_next_gc_bytes", []string{"/gc/heap/goal:bytes"}},
	{"go_memstats_other_sys_bytes", []string{"/memory/classes/other:bytes"}},
	{"go_memstats_stack_inuse_bytes", []string{stacksUsed}},
	{"go_memstats_stack_sys_bytes", []string{stacksUsed, "/memory/classes/os-stacks:bytes"}},
	{"go_memstats_sys_bytes", []string{"/memory/classes/total:bytes"}},
}

// runtimeValues holds the runtime's metrics by name.
type runtimeValues map[string]metrics.Value

func readRuntime() runtimeValues {
	var all []metrics.Sample
	for _, d := range metrics.All() {
		all = append(all, metrics.Sample{Name: d.Name})
	}
	metrics.Read(all)
	values := make(runtimeValues, len(all))
	for _, s := range all {
		values[s.Name] = s.Value
	}
	return values
}

func (r runtimeValues) sum(names ...string) (sum float64) {
	for _, name := range names {
		if v := r[name]; v.Kind() == metrics.KindUint64 {
			sum += float64(v.Uint64())
		} else {
			sum += v.Float64()
		}
	}
	return sum
}

func writeRuntimeMetrics(w io.Writer) {
	write := func(series string, value float64) {
		fmt.Fprintln(w, series, strconv.FormatFloat(value, 'f', -1, 64))
	}
	r := readRuntime()
	writeRuntimeHistogram(w, "go_sched_latencies_seconds", r["/sched/latencies:seconds"].Float64Histogram())
	writeRuntimeHistogram(w, "go_gc_pauses_seconds", r["/sched/pauses/total/gc:seconds"].Float64Histogram())
	for _, s := range runtimeSums {
		write(s.name, r.sum(s.terms...))
	}
	write("go_memstats_gc_cpu_fraction", (r.sum(gcTime)-r.sum("/cpu/classes/gc/mark/idle:cpu-seconds"))/
		max(r.sum("/cpu/classes/total:cpu-seconds"), 1e-9))

	gc := debug.GCStats{PauseQuantiles: make([]time.Duration, 5)}
	debug.ReadGCStats(&gc)
	write("go_memstats_last_gc_time_seconds", float64(gc.LastGC.UnixNano())/1e9)
	for quartile, pause := range gc.PauseQuantiles {
		write(fmt.Sprintf(`go_gc_duration_seconds{quantile="%g"}`, float64(quartile)/4), pause.Seconds())
	}
	write("go_gc_duration_seconds_sum", gc.PauseTotal.Seconds())
	write("go_gc_duration_seconds_count", float64(gc.NumGC))

	write("go_cpu_count", float64(runtime.NumCPU()))
	write("go_goroutines", float64(runtime.NumGoroutine()))
	write(fmt.Sprintf("go_info{version=%q}", runtime.Version()), 1)
	//lint:ignore SA1019 The label is part of a released series.
	root := runtime.GOROOT()
	write(fmt.Sprintf("go_info_ext{compiler=%q, GOARCH=%q, GOOS=%q, GOROOT=%q}",
		runtime.Compiler, runtime.GOARCH, runtime.GOOS, root), 1)
}

// runtimeBuckets is how many of a runtime histogram's buckets are written.
const runtimeBuckets = 30

// writeRuntimeHistogram writes evenly spaced buckets of up to a second.
func writeRuntimeHistogram(w io.Writer, name string, h *metrics.Float64Histogram) {
	bounds := sort.Search(len(h.Buckets), func(i int) bool { return h.Buckets[i] > 1 })
	total, due := uint64(0), 0.0
	for i, bound := range h.Buckets[1:] {
		if total += h.Counts[i]; bound <= 1 && float64(i) >= due || i == len(h.Counts)-1 {
			fmt.Fprintf(w, "%s_bucket{le=\"%g\"} %d\n", name, bound, total)
			due += float64(bounds) / runtimeBuckets
		}
	}
}
