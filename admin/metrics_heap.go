package admin

import "runtime/metrics"

// heapObjectsSample is the runtime/metrics name of the heap allocation count.
const heapObjectsSample = "/gc/heap/allocs:objects"

// heapObjects returns the number of objects allocated on the Go heap so far. The PRODUCE and FETCH
// paths allocate nothing, so growth in step with requests indicates a regression.
func heapObjects() float64 {
	sample := [1]metrics.Sample{{Name: heapObjectsSample}}
	metrics.Read(sample[:])
	return float64(sample[0].Value.Uint64())
}
