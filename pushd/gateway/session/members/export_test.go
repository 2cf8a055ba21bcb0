package members

func (m *Set) StoredGrants() int { return len(m.grants) }
