package app

import (
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Progress tells of long work on standard error: in place on a terminal, else a line now and
// then.
type Progress struct {
	*Options
	said time.Time
}

// Tell shows how far it is.
func (p *Progress) Tell(line string) {
	line = escapeScreen(line)
	switch {
	case p.Terminal && p.ForPeople():
		if !p.said.IsZero() {
			fmt.Fprint(p.Err, "\x1b[1A")
		}
		width, _ := p.Size()
		line = "\r\x1b[K" + table.Cut(line, width)
	case time.Since(p.said) < 5*time.Second:
		return
	}
	p.said = time.Now()
	fmt.Fprintln(p.Err, line)
}
