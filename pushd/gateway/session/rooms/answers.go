package rooms

// SendAnswers queues the text so far of a group's open answers for a member. The loop reads the texts itself, so they
// include every chunk that it has delivered before.
func (s *Set) SendAnswers(slot uint32, group string) {
	if s.conns.Conn(slot).Queue.Dialect { // it gets only the finished message
		return
	}
	tails, stale := s.node.Router.Answers.SoFar(group)
	for _, tail := range tails {
		s.offerOrMiss(slot, tail)
	}
	if stale && s.backend.RefreshAnswers != nil {
		s.backend.RefreshAnswers(group)
	}
}
