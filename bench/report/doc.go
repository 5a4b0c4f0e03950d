// Package report formats benchmark results as text, Markdown and JSON, with the context needed to
// interpret and reproduce them.
package report
