package report

// labels are display names for figures. A figure's own name is part of the JSON output, so it
// cannot change.
var labels = map[string]string{
	"echo ceiling":                            "no-op server",
	"echo ceiling and client":                 "no-op server and client",
	"of the echo ceiling":                     "ratio to the no-op server",
	"of the raw reads":                        "ratio to raw reads",
	"of factor 1":                             "ratio to one replica",
	"of the unordered rate":                   "ratio to unordered",
	"batches of 1000, of plain":               "batches of 1000, ratio to plaintext",
	"single messages, of plain":               "single messages, ratio to plaintext",
	"broker's processors":                     "broker CPU",
	"client's processors":                     "client CPU",
	"echo's processors":                       "no-op server CPU",
	"client's processors beside the broker":   "client CPU with the broker",
	"client's processors beside the echo":     "client CPU with the no-op server",
	"processors that the host took away":      "CPU steal",
	"records that may be kept":                "without ConsumerReuse",
	"catching up":                             "draining a backlog",
	"factor 3":                                "three replicas",
	"factor 1 on the same nodes":              "one replica on the same nodes",
	"until the group has settled":             "rebalance time",
	"latest record of a partition that stays": "longest delay on a partition that stays",
	"latest record of a partition that moves": "longest delay on a partition that moves",
	"heap above what it was before":           "heap growth",
	"heap with all of them":                   "heap with all groups",
	"until every partition answers":           "time until every partition serves",
	"until the log says ready":                "time until ready",
	"knee":                                    "saturation point",
}

// label returns the figure's display name.
func (f *Figure) label() string {
	if label, ok := labels[f.What]; ok {
		return label
	}
	return f.What
}
