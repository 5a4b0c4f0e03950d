package main

import "io"

// csvRowEnds ends each row with a newline. Spreadsheets can also end rows with a carriage return alone,
// which encoding/csv would take for a part of the cell.
type csvRowEnds struct {
	in          io.Reader
	quoted      bool
	afterReturn bool // the last byte was a carriage return that has become a newline
}

func (r *csvRowEnds) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	kept := p[:0]
	for _, c := range p[:n] {
		repeatsEnd := r.afterReturn && c == '\n'
		r.quoted = r.quoted != (c == '"')
		r.afterReturn = c == '\r' && !r.quoted
		switch {
		case r.afterReturn:
			kept = append(kept, '\n')
		case !repeatsEnd:
			kept = append(kept, c)
		}
	}
	return len(kept), err
}
