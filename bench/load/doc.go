// Package load generates load over raw connections and measures the responses.
//
//	topic.go      the run's partitions, their leaders and their end offsets
//	schedule.go   when requests are due
//	sender.go     one connection that sends pipelined PRODUCE requests
//	pacer.go      signals senders when a request is due; one goroutine and one timer for a run
//	fetcher.go    one connection that reads partitions with FETCH
//	reader.go     extracts marks and latencies from fetched batches
//	produce.go    a set of senders
//	readback.go   a set of fetchers, and the verification after a run
//	endtoend.go   sending and reading at the same time
//
// Latency is measured from the time a request was due, not from the time it was sent, which avoids
// coordinated omission. If the broker stalls for a second at 1,000 requests per second, all 1,000
// delayed requests count, even those that could not be sent. Without a rate limit, a request is due
// when there is room for it. A retry keeps the due time of its first attempt.
//
// A sender has one lock and at most two goroutines. The goroutine that reads responses also sends
// the requests that they make room for, because a handoff would cost more than the send. At a fixed
// rate, a second goroutine sends the requests that the pacer signals. Neither allocates per
// request.
package load
