package main

// momentHelp explains TIME in the help of each command that takes one.
const momentHelp = `TIME is an RFC 3339 time (2026-01-31T12:00:00Z), a date (2026-01-31, meaning midnight
UTC), now, a relative time (-1h, -30m, -7d), or a Unix time. The unit of a Unix time (s,
ms, µs or ns) is inferred from its number of digits.`
