package acme

import (
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/redact"
)

// status reports each difference between the record and the fleet. It is nil without a record or certificate.
func (w *world) status(now time.Time) *keeperapi.ACMEStatus {
	if len(w.record) == 0 && len(w.bundle) == 0 {
		return nil
	}
	var names []keeperapi.DomainStatus
	for _, d := range w.record {
		n, at := w.served(d.Name), w.orderAt(d)
		n.Directory = redact.URL(d.Directory)
		n.Busy = !now.Before(at)
		n.Next = keeperapi.TimeOf(latestOf(at, now))
		if !now.Before(w.neededAt(d)) {
			n.Error = w.attempts[keyOf(d)].err
		}
		names = append(names, n)
	}
	s := sumUp(names)
	for _, c := range w.bundle {
		for _, name := range c.Leaf.DNSNames {
			listed := slices.ContainsFunc(s.Names, func(n keeperapi.DomainStatus) bool { return n.Name == name })
			if !listed {
				s.Names = append(s.Names, describe(name, &c))
			}
		}
	}
	return s
}

func (w *world) served(name string) keeperapi.DomainStatus {
	return describe(name, w.bundle.serving(name))
}

func describe(name string, c *certificate) keeperapi.DomainStatus {
	if c == nil {
		return keeperapi.DomainStatus{Name: name}
	}
	return keeperapi.DomainStatus{Name: name, Serial: c.Leaf.SerialNumber.Text(16), Expires: keeperapi.TimeOf(c.Leaf.NotAfter)}
}

func sumUp(names []keeperapi.DomainStatus) *keeperapi.ACMEStatus {
	if len(names) == 0 {
		return &keeperapi.ACMEStatus{Domains: []string{}}
	}
	s := &keeperapi.ACMEStatus{Names: names, Serial: names[0].Serial, Expires: names[0].Expires, Next: names[0].Next}
	var failures []string
	for _, n := range names {
		s.Domains = append(s.Domains, n.Name)
		s.Expires = min(s.Expires, n.Expires)
		s.Next = min(s.Next, n.Next)
		s.Busy = s.Busy || n.Busy
		if n.Error != "" {
			failures = append(failures, n.Name+": "+n.Error)
		}
	}
	s.Error = strings.Join(failures, "; ")
	return s
}
