package client

import (
	"bytes"
	"encoding/json"
	"slices"
)

// Answer is a streamed answer, as far as it has come.
type Answer struct {
	ID          string // also that of the message which the finished answer becomes
	Group       string
	Event, From string
	Text        string // the whole text so far
	Done        bool   // this is the last call for the answer
	Incomplete  bool   // the back end has abandoned or cancelled the answer
	Deleted     bool   // the back end has deleted it, so Text is empty and no message follows
}

// chunkFields are the part of a frame that only a chunk has.
type chunkFields struct {
	Chunk        int  `json:"chunk"`
	Done         bool `json:"done"`
	ChunkDeleted bool `json:"deleted"`
}

// answersMax limits the answers that a group remembers, open or ended.
const answersMax = 128

// answers joins the chunks of one group, and has the answer that began first at its start. Client.mu guards it.
type answers []*progress

type progress struct {
	Answer
	raw   []byte // Text as the start of a JSON string, because a chunk can end within a surrogate pair
	chunk int    // the last one in Text
	asked bool   // the text so far has been requested
}

// apply returns the answer that a frame has changed, or nil. lacks asks the caller to request the text so far.
func (all *answers) apply(f *frame) (changed *Answer, lacks bool) {
	if f.Type != "" && f.Type != "chunk" || f.ID == "" || len(f.Data) < 2 || f.Data[0] != '"' {
		return nil, false
	}
	p := all.find(f.ID, f.Type == "chunk")
	isWhole := f.Type == "" || f.ChunkDeleted // a stored message can overtake the last chunks
	switch {
	case p == nil || p.Done:
		return nil, false
	case f.Type == "" && !f.Replaced && !bytes.HasPrefix(f.Data, p.raw): // a late placeholder
		return nil, false
	case isWhole, !f.Append && f.Chunk >= p.chunk: // a later subscription needs the same text again
		p.raw = []byte{'"'}
	case f.Chunk <= p.chunk:
		return nil, false
	case f.Chunk > p.chunk+1:
		lacks = !p.asked && !f.Done
		p.asked = true
		return nil, lacks
	}
	p.raw = append(p.raw, f.Data[1:len(f.Data)-1]...)
	_ = json.Unmarshal(append(p.raw, '"'), &p.Text) // its parts were valid strings
	p.chunk, p.asked = f.Chunk, false
	p.Group, p.Done, p.Incomplete, p.Deleted = f.Group, isWhole || f.Done, f.Incomplete, f.ChunkDeleted
	if from, _ := f.From.(string); from != "" || f.Event != "" {
		p.Event, p.From = f.Event, from
	}
	changed = new(p.Answer)
	if p.Done {
		p.raw, p.Text = nil, ""
	}
	return changed, false
}

func (all *answers) find(id string, create bool) *progress {
	if i := slices.IndexFunc(*all, func(p *progress) bool { return p.ID == id }); i >= 0 {
		return (*all)[i]
	}
	if !create {
		return nil
	}
	if len(*all) >= answersMax {
		i := max(0, slices.IndexFunc(*all, func(p *progress) bool { return p.Done }))
		*all = slices.Delete(*all, i, i+1)
	}
	p := &progress{Answer: Answer{ID: id}, raw: []byte{'"'}}
	*all = append(*all, p)
	return p
}

// applyChunk notes in a frame which answer it changes. The caller holds c.mu.
func (c *Client) applyChunk(g *group, f *frame) {
	var lacks bool
	f.answer, lacks = g.answers.apply(f)
	wanted := func(s *Subscription) bool { return s.options.OnAnswer != nil }
	if l := c.line; lacks && l != nil && slices.ContainsFunc(g.subscriptions, wanted) {
		c.unheld[g.name] = true
		l.tasks.Go(func() { c.bindAgain(l, g) }) // ends with the line
	}
}
