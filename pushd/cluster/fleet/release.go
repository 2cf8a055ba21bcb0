package fleet

// HasLastRelease reports whether another node runs the release build.Oldest now.
func (f *Fleet) HasLastRelease() (has bool) {
	if f.linked.Load() {
		f.do(func() { has = f.core.HasLastRelease() })
	}
	return has
}
