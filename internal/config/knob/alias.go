package knob

// DeclaredName returns the name under which a knob is declared, stored and shown. Two knobs also have an alias, which
// users may type in its place.
func DeclaredName(name string) string {
	switch name {
	case "loop.queue_items_max":
		return "inbox.items_max"
	case "publish.queue_wait":
		return "publish.inbox_wait"
	}
	return name
}

// DeclaredNames returns the DeclaredName of each name.
func DeclaredNames(names []string) (all []string) {
	for _, name := range names {
		all = append(all, DeclaredName(name))
	}
	return all
}
