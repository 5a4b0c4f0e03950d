// Package e2e holds the end-to-end check of make test: the real programs, used from the command
// line, as one broker and as a cluster of three.
package e2e
