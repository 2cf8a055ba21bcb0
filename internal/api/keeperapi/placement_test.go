package keeperapi

import (
	"fmt"
	"strings"
	"testing"
)

func mustChange(t *testing.T, p *Placement, changes ...PlacementChange) *Placement {
	t.Helper()
	for _, c := range changes {
		c.Revision = p.OrEmpty().Revision
		var no *Error
		if p, no = p.With(&c, 1000); no != nil {
			t.Fatalf("%+v: %v", c, no)
		}
	}
	return p
}

func TestPlacementChanges(t *testing.T) {
	placed := mustChange(t, nil, PlacementChange{Action: PlaceAddShard, Shard: "eu-1"},
		PlacementChange{Action: PlaceBegin, Prefix: "eu:", Shard: "eu-1", Region: "eu"}, PlacementChange{Action: PlaceFinish, Prefix: "eu:", Copied: 7})
	moving := mustChange(t, placed, PlacementChange{Action: PlaceBegin, Prefix: "us:", Region: "us"})
	if r := placed.Rule("eu:ann"); r == nil || r.Moving || r.Copied != 7 || placed.Rule("us:bob") != nil || moving.Moving() != moving.Rule("us:bob") {
		t.Errorf("placed %+v, moving %+v", placed, moving)
	}
	cancelled := mustChange(t, moving, PlacementChange{Action: PlaceCancel, Prefix: "us:"})
	if cancelled.Rule("us:bob") != nil || !cancelled.Extends(moving) || !moving.Extends(placed) || !placed.Extends(nil) || (*Placement)(nil).Extends(placed) {
		t.Errorf("cancelled %+v", cancelled)
	}
	full := placed
	for i := range ShardsMax - 1 {
		full = mustChange(t, full, PlacementChange{Action: PlaceAddShard, Shard: fmt.Sprint("s", i)})
	}
	f := func(p *Placement, c PlacementChange, want Code) {
		t.Helper()
		c.Revision += p.Revision
		if _, no := p.With(&c, 1000); no == nil || no.Code != want {
			t.Errorf("%+v: %v, want %s", c, no, want)
		}
	}
	f(placed, PlacementChange{Action: PlaceAddShard, Shard: "x", Revision: 1}, CodeRevision)
	f(placed, PlacementChange{Action: PlaceAddShard, Shard: "eu-1"}, CodeExists)
	f(placed, PlacementChange{Action: PlaceAddShard, Shard: "main"}, CodeSyntax)
	f(placed, PlacementChange{Action: PlaceAddShard, Shard: "a b"}, CodeSyntax)
	f(full, PlacementChange{Action: PlaceAddShard, Shard: "x"}, CodeTooMany)
	f(placed, PlacementChange{Action: PlaceBegin, Prefix: "eu:a", Shard: "eu-1"}, CodeExists)
	f(placed, PlacementChange{Action: PlaceBegin, Prefix: "e", Shard: "eu-1"}, CodeExists)
	f(placed, PlacementChange{Action: PlaceBegin, Prefix: "", Shard: "eu-1"}, CodeSyntax)
	f(placed, PlacementChange{Action: PlaceBegin, Prefix: "\x00", Shard: "eu-1"}, CodeSyntax)
	f(placed, PlacementChange{Action: PlaceBegin, Prefix: strings.Repeat("a", PrefixBytesMax+1), Shard: "eu-1"}, CodeSyntax)
	f(placed, PlacementChange{Action: PlaceBegin, Prefix: "a:"}, CodeMalformed)
	f(placed, PlacementChange{Action: PlaceBegin, Prefix: "a:", Shard: "none"}, CodeNotFound)
	f(moving, PlacementChange{Action: PlaceBegin, Prefix: "a:", Shard: "eu-1"}, CodeExists)
	f(moving, PlacementChange{Action: PlaceCancel, Prefix: "eu:"}, CodeNotFound)
	f(placed, PlacementChange{Action: "drop"}, CodeMalformed)
}

func TestAStoreNodeIsAGatewayToOtherShards(t *testing.T) {
	own := Peer{ID: "a", Shard: "eu", Inbox: 3, Copies: "a:7406", Brings: true}
	wire := own.SeenFrom("")
	if wire.Inbox != 0 || wire.Copies != "" || wire.Brings || wire.SeenFrom("us") != wire || wire.SeenFrom("eu") != own {
		t.Errorf("seen from the main shard: %+v", wire)
	}
	if main := (Peer{ID: "b", Inbox: 1}); main.SeenFrom("") != main || main.SeenFrom("eu").Inbox != 0 || main.SeenFrom("eu").SeenFrom("") != main {
		t.Errorf("a node of the main shard: %+v", main.SeenFrom("eu"))
	}
}
