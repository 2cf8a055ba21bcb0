package nodeinfo

import (
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/dispatch"
)

// Self describes this node to the others.
type Self struct {
	Node, Region string
	Advertise    []string // as checked at the start
	ConnsMax     *knob.Int
	Weight       *knob.Float
	Clients      func() int64
	Ready        func() error
	CPU          func() float64 // the used share of the loops' cores
	LoginWait    func() float64 // see dispatch.Card
}

// Card returns the present state of the node.
func (s Self) Card() dispatch.Card {
	c := dispatch.Card{Node: s.Node, Region: s.Region, Conns: s.Clients(), LoginWait: s.LoginWait()}
	for _, text := range s.Advertise {
		url, _ := dispatch.URL(text)
		c.URLs = append(c.URLs, url)
	}
	full := float64(c.Conns) / float64(s.ConnsMax.Get())
	if full < 1 && s.Ready() == nil {
		c.Weight = s.Weight.Get()
	}
	c.Load = max(full, s.CPU())
	return c
}
