package handshake

func (h *Handshakes) Waiting() int { return len(h.waiting) }
