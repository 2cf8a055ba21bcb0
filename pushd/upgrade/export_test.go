//go:build integration

package upgrade

import (
	"errors"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Precopy begins a transfer over the given links, without a process.
func Precopy(c Config, talk, messages *handover.Link, loops ...*handover.Link) (*successor, error) {
	s := &successor{Config: c, talk: talk, messages: messages, loops: loops}
	return s, s.precopy()
}

// SwitchAndResume sends the rest of the state, and lets the node continue.
func (s *successor) SwitchAndResume() error {
	defer s.forget()
	f, err := s.handOverRest()
	f.decide(resume)
	return errors.Join(err, s.talk.Flush())
}
