package fleet

import "github.com/pushfleet/pushfleet/pushd/cluster/view"

// View runs fn with the node's membership state machine, under the fleet's lock. It may be called before Attach.
func (f *Fleet) View(fn func(*view.View)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fn(f.view)
}

// CutOff is described at view.View.
func (f *Fleet) CutOff() (cutOff bool) {
	f.View(func(v *view.View) { cutOff = v.CutOff() })
	return cutOff
}
