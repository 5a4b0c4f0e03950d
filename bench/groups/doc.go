// Package groups measures what large consumer groups, and many groups, cost a broker. It implements
// the group-... rows of pulsebench table.
package groups
