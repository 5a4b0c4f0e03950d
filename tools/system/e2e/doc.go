// Package e2e holds the end-to-end tests: the real programs, used from the command line, as one broker
// and as a cluster of three. make test runs two of them, and make test-process runs the others.
package e2e
