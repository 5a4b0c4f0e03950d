// Package chart draws benchmark results as SVG: latency curves on a logarithmic axis, and bars with
// ranges. A chart needs no font, script or other file, and supports light and dark mode.
package chart
