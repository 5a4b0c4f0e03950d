package window

// cause is a failure reason shared by dead-lettering or dead records.
type cause struct {
	reason  Reason
	text    string
	records int
}

// causes stores failure reasons. Consecutive failures with the same reason share an entry.
type causes struct {
	list  []cause
	spare []uint32 // unused indexes in list
	last  uint32   // the most recently filled index
	bytes int      // total text size, counted once per record
}

// add stores the failure reason of some records, and returns its index.
func (c *causes) add(reason Reason, text string, records int) uint32 {
	c.bytes += records * len(text)
	if int(c.last) < len(c.list) {
		if l := &c.list[c.last]; l.records > 0 && l.reason == reason && l.text == text {
			l.records += records
			return c.last
		}
	}
	if n := len(c.spare); n > 0 {
		c.last, c.spare = c.spare[n-1], c.spare[:n-1]
		c.list[c.last] = cause{reason, text, records}
		return c.last
	}
	c.last = uint32(len(c.list))
	c.list = append(c.list, cause{reason, text, records})
	return c.last
}

// same reports whether two causes have the same reason and text.
func (c *causes) same(a, b uint32) bool {
	return a == b || c.list[a].reason == c.list[b].reason && c.list[a].text == c.list[b].text
}

// of returns a dead-lettering or dead record's failure reason.
func (c *causes) of(r *record) (Reason, string) {
	if r.state != DeadLettering && r.state != Dead {
		return NoReason, ""
	}
	return c.list[r.tag].reason, c.list[r.tag].text
}

// drop releases a record's failure reason, if it has one.
func (c *causes) drop(r *record) {
	if r.state != DeadLettering && r.state != Dead {
		return
	}
	c.release(r.tag, 1)
}

// release removes references to a cause, and frees it when none remain.
func (c *causes) release(tag uint32, records int) {
	l := &c.list[tag]
	c.bytes -= records * len(l.text)
	if l.records -= records; l.records == 0 {
		*l = cause{}
		if c.spare = append(c.spare, tag); len(c.spare) == len(c.list) {
			c.list, c.spare = nil, nil
		}
	}
}
