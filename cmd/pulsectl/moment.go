package main

// momentHelp explains TIME in the help of each command that takes one.
const momentHelp = `TIME is RFC 3339 (2026-01-31T12:00:00Z), a date (2026-01-31: its midnight in UTC), now, a time
back from now (-1h, -30m, -7d), or a Unix time in seconds, milliseconds, microseconds or
nanoseconds, which its number of digits tells apart.`
