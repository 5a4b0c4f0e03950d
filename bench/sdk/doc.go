// Package sdk generates load through the Go SDK, record by record, as an application would. Every
// record has its own mark. Records are read back over raw connections, so that a bug in the SDK's
// consumer cannot hide one in its producer.
package sdk
