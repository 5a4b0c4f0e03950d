// Package outage tests that work resumes by itself after a disk or a bucket has failed for a while. It
// generates its cases from the kinds of operations in package core.
package outage
