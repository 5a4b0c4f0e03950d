package main

// momentHelp explains TIME in the help of each command that takes one.
const momentHelp = `TIME is an RFC 3339 time (2026-01-31T12:00:00Z), a date (2026-01-31, meaning midnight
UTC), now, a relative time (-1h, -30m, -7d), or a Unix time in s, ms, µs or ns. A Unix
time must be 0, or between September 2001 and two years from now.`
