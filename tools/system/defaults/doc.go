// Package defaults makes every kind of change to real brokers with default settings, through every interface. It then
// checks that nothing was lost, leaked or falsely reported as done. README.md lists the properties.
package defaults
