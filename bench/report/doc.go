// Package report formats benchmark results as text, Markdown, JSON and SVG charts, with the context
// needed to interpret and reproduce them.
package report
